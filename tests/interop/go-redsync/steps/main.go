// The steps of ../../README.md, with go-redsync.
package main

import (
	"log"

	"github.com/go-redsync/redsync/v4"
	rsredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	steps "leasehold/interop/go-steps"
)

func main() {
	arguments := steps.ParseArguments()
	var pools []rsredis.Pool
	for _, url := range arguments.URLs {
		server, err := redis.ParseURL(url)
		if err != nil {
			log.Fatal(err)
		}
		pools = append(pools, goredis.NewPool(redis.NewClient(server)))
	}
	options := []redsync.Option{redsync.WithExpiry(arguments.TTL)}
	if arguments.Option == "set-nx-on-extend" {
		options = append(options, redsync.WithSetNXOnExtend())
	}
	mutex := redsync.New(pools...).NewMutex(arguments.Key, options...)
	steps.Run(steps.Lock{
		Acquire: mutex.Lock,
		Renew: func() error {
			_, err := mutex.Extend()
			return err
		},
		Release: func() error {
			_, err := mutex.Unlock()
			return err
		},
	})
}
