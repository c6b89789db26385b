// The client of `cargo bench` with go-redsync: see interop/go-bench.

package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/go-redsync/redsync/v4"
	bench "leasehold/interop/go-bench"
)

func benchmark(args []string) {
	locks := connect(args[3:])
	bench.Run(args, func(key string) func() {
		mutex := locks.NewMutex(key, redsync.WithExpiry(10*time.Second), redsync.WithTries(1<<30),
			redsync.WithRetryDelayFunc(func(int) time.Duration { return rand.N(10 * time.Millisecond) }))
		if err := mutex.LockContext(context.Background()); err != nil {
			panic(err)
		}
		return func() {
			if ok, err := mutex.Unlock(); !ok || err != nil {
				panic(err)
			}
		}
	})
}
