module leasehold/interop/rueidislock

go 1.27.0

require (
	github.com/redis/rueidis v1.0.80
	leasehold/interop/go-bench v0.0.0
)

require golang.org/x/sys v0.50.0 // indirect

replace leasehold/interop/go-bench => ../go-bench
