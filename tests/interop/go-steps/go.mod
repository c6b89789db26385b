module leasehold/interop/go-steps

go 1.24.9
