// The job of .ci/clients for go-redis. It never checks its lock, and releases it with a plain DEL.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"leasehold/card/card"
)

const (
	password = "secret"
	steps    = 10
)

func main() {
	addresses := card.Addresses()
	card.Main(card.Modes{
		"plain": func() error {
			return job(redis.NewClient(&redis.Options{Addr: addresses[0], Password: password}))
		},
		"cluster": func() error {
			return job(redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses, Password: password}))
		},
		"sentinel": func() error {
			return job(redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName:       "orders",
				SentinelAddrs:    addresses,
				SentinelPassword: "sentinel-secret",
				Password:         password,
			}))
		},
	})
}

func job(client redis.UniversalClient) error {
	ctx := context.Background()
	for {
		acquired, err := client.SetNX(ctx, card.Key, rand.Text(), card.TTL).Result()
		if err != nil {
			return err
		}
		if acquired {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	outcome := card.Work(ctx, steps)
	return errors.Join(outcome, client.Del(ctx, card.Key).Err())
}
