module leasehold/interop/go-steps

go 1.27.0
