// The client of `cargo bench` with rueidislock: see interop/go-bench.
package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
	bench "leasehold/interop/go-bench"
)

func main() {
	args := os.Args[2:]
	address := strings.TrimPrefix(args[3], "redis://")
	// The settings that its documentation recommends for one server, but with the TTL and the
	// request timeout of the other clients. After a timeout, WithContext can wait forever for a key
	// that is free, and the default of 20 ms is too short for a busy machine.
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: []string{address}},
		KeyValidity:    10 * time.Second,
		TryNextAfter:   500 * time.Millisecond,
		KeyMajority:    1,
		NoLoopTracking: true,
	})
	if err != nil {
		panic(err)
	}
	bench.Run(args, func(key string) func() {
		_, release, err := locker.WithContext(context.Background(), key)
		if err != nil {
			panic(err)
		}
		return release
	})
}
