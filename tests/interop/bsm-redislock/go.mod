module leasehold/interop/bsm-redislock

go 1.27.0

require (
	github.com/bsm/redislock v0.9.4
	github.com/redis/go-redis/v9 v9.17.3
	leasehold/interop/go-steps v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
)

replace leasehold/interop/go-steps => ../go-steps
