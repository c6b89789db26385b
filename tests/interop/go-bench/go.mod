module leasehold/interop/go-bench

go 1.24.9
