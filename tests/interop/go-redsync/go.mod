module leasehold/interop/go-redsync

go 1.27.0

require (
	github.com/go-redsync/redsync/v4 v4.16.0
	github.com/redis/go-redis/v9 v9.17.3
	leasehold/interop/go-bench v0.0.0
	leasehold/interop/go-steps v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/hashicorp/errwrap v1.1.0 // indirect
	github.com/hashicorp/go-multierror v1.1.1 // indirect
)

replace leasehold/interop/go-bench => ../go-bench

replace leasehold/interop/go-steps => ../go-steps
