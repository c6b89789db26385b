module leasehold/interop/go-bench

go 1.27.0
