// The report card's program for go-redsync.
package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/go-redsync/redsync/v4"
	pools "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"leasehold/card/card"
	"leasehold/card/recipe"
)

func main() {
	card.Main(card.Modes{
		"readme":         readme,
		"careful":        careful,
		"unjoined":       renewed(card.Unjoined),
		"unjoined-setnx": renewed(card.Unjoined, redsync.WithSetNXOnExtend()),
		"joined":         renewed(card.Joined),
		"joined-setnx":   renewed(card.Joined, redsync.WithSetNXOnExtend()),
		"watchful":       renewed(card.Watchful),
		"one-try-cancel": renewed(card.Lifecycle{Watches: true}, redsync.WithTries(1)),
		"one-try-sleep":  renewed(card.Lifecycle{Watches: true, Sleeps: true}, redsync.WithTries(1)),
		"one-try-join":   renewed(card.Lifecycle{Watches: true, Joins: true}, redsync.WithTries(1)),
		"recipe":         useRecipe,
		"derived":        useDerivedContext,
		"once":           failOnce,
	})
}

func connect(newClient func(string) *redis.Client) *redsync.Redsync {
	var nodes []pools.Pool
	for _, address := range card.Addresses() {
		nodes = append(nodes, goredis.NewPool(newClient(address)))
	}
	return redsync.New(nodes...)
}

func readme() error {
	mutex := connect(card.DefaultClient).NewMutex(card.Key, redsync.WithExpiry(card.TTL))
	if err := mutex.Lock(); err != nil {
		return err
	}
	return errors.Join(card.Work(context.Background(), card.ShortSteps), card.Check(mutex.Unlock()))
}

func careful() error {
	locks := connect(card.CarefulClient)
	return card.Careful(func() card.Lease {
		mutex := locks.NewMutex(card.Key, redsync.WithExpiry(card.TTL),
			redsync.WithTimeoutFactor(float64(card.Timeout/2)/float64(card.TTL)))
		return card.Lease{
			Acquire: mutex.TryLockContext,
			Renew: func(ctx context.Context) (time.Duration, error) {
				return card.TTL, card.Check(mutex.ExtendContext(ctx))
			},
			Release: func(ctx context.Context) error {
				if mutex.Value() == "" {
					return nil // TryLock has cleaned up after its failure.
				}
				return card.Check(mutex.UnlockContext(ctx))
			},
		}
	})
}

func renewed(lifecycle card.Lifecycle, options ...redsync.Option) func() error {
	return func() error {
		mutex := connect(card.DefaultClient).NewMutex(card.Key, append(options, redsync.WithExpiry(card.TTL))...)
		if err := mutex.Lock(); err != nil {
			return err
		}
		// Only Until tells when the try that succeeded began.
		return lifecycle.Run(mutex.Until().Add(-card.TTL),
			func() error { return card.Check(mutex.Extend()) },
			func() error { return card.Check(mutex.Unlock()) })
	}
}

func failOnce() error {
	return recipe.WithLockWithin(context.Background(), connect(card.DefaultClient), card.Key, card.TTL, 0,
		func(context.Context) error { return errors.New("the work has failed") })
}

// useDerivedContext has a second step that ends just after the first deadline. On one processor,
// the goroutine of the latest timer runs first, so after a pause the work is ahead of the recipe.
func useDerivedContext() error {
	runtime.GOMAXPROCS(1)
	return recipe.WithLock(context.Background(), connect(card.DefaultClient), card.Key, card.TTL, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for order := 1; order <= card.Steps; order++ {
			if err := recipe.Check(ctx); err != nil {
				return err
			}
			fmt.Println("charging order", order)
			if order > 1 {
				time.Sleep(card.TTL * 19 / 20)
			}
		}
		return nil
	})
}

func useRecipe() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return recipe.WithLock(ctx, connect(card.DefaultClient), card.Key, card.TTL, func(ctx context.Context) error {
		return card.Work(ctx, card.Steps)
	})
}
