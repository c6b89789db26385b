// The steps of ../README.md, with bsm/redislock.
package main

import (
	"context"
	"log"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	steps "leasehold/interop/go-steps"
)

func main() {
	arguments := steps.ParseArguments()
	if len(arguments.URLs) != 1 {
		log.Fatal("bsm/redislock uses one server")
	}
	server, err := redis.ParseURL(arguments.URLs[0])
	if err != nil {
		log.Fatal(err)
	}
	locks := redislock.New(redis.NewClient(server))
	ctx := context.Background()
	var lock *redislock.Lock
	steps.Run(steps.Lock{
		Acquire: func() (err error) {
			lock, err = locks.Obtain(ctx, arguments.Key, arguments.TTL, nil)
			return err
		},
		Renew:   func() error { return lock.Refresh(ctx, arguments.TTL, nil) },
		Release: func() error { return lock.Release(ctx) },
	})
}
