// The report card's program for the RedisLock of go-zero.
package main

import (
	"context"
	"time"

	"github.com/zeromicro/go-zero/core/stores/redis"

	"leasehold/card/card"
)

func main() { card.Main(card.Modes{"readme": readme, "careful": careful}) }

func connect() *redis.Redis {
	return redis.MustNewRedis(redis.RedisConf{Host: card.Addresses()[0], Type: redis.NodeType})
}

// The library adds 500 ms to the TTL.
func newLock(store *redis.Redis) *redis.RedisLock {
	lock := redis.NewRedisLock(store, card.Key)
	lock.SetExpire(int(card.TTL.Seconds()))
	return lock
}

func readme() error {
	lock := newLock(connect())
	if err := card.Check(lock.Acquire()); err != nil {
		return err
	}
	defer lock.Release()
	return card.Work(context.Background(), card.ShortSteps)
}

func careful() error {
	store := connect()
	return card.Careful(func() card.Lease {
		lock := newLock(store)
		acquire := func(ctx context.Context) error { return card.Check(lock.AcquireCtx(ctx)) }
		return card.Lease{
			Acquire: acquire,
			// The holder renews by acquiring again.
			Renew:   func(ctx context.Context) (time.Duration, error) { return card.TTL, acquire(ctx) },
			Release: func(ctx context.Context) error { return card.Check(lock.ReleaseCtx(ctx)) },
		}
	})
}
