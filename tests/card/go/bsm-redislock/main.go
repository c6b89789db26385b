// The report card's program for bsm/redislock.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"time"

	"github.com/bsm/redislock"

	"leasehold/card/card"
)

func main() {
	card.Main(card.Modes{
		"readme":   readme,
		"careful":  careful,
		"unjoined": renewed(card.Unjoined),
		"joined":   renewed(card.Joined),
		"watchful": renewed(card.Watchful),
	})
}

func readme() error {
	locker := redislock.New(card.DefaultClient(card.Addresses()[0]))
	lock, err := locker.Obtain(context.Background(), card.Key, card.TTL, nil)
	if err != nil {
		return err
	}
	defer lock.Release(context.Background())
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		defer stop()
		for ticks := time.Tick(card.TTL / 3); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
			}
			if err := lock.Refresh(ctx, card.TTL, nil); err != nil {
				log.Println("refresh:", err)
				return
			}
		}
	}()
	return card.Work(ctx, card.Steps)
}

func careful() error {
	locker := redislock.New(card.CarefulClient(card.Addresses()[0]))
	// A failed Obtain returns nothing to release. With the same token, the next one takes the key
	// over instead, and no clean-up is under way that could delete it.
	options := &redislock.Options{Token: rand.Text()}
	return card.Careful(func() card.Lease {
		var lock *redislock.Lock
		return card.Lease{
			Acquire: func(ctx context.Context) (err error) {
				lock, err = locker.Obtain(ctx, card.Key, card.TTL, options)
				return err
			},
			Renew: func(ctx context.Context) (time.Duration, error) {
				return card.TTL, lock.Refresh(ctx, card.TTL, nil)
			},
			Release: func(ctx context.Context) error { return lock.Release(ctx) },
		}
	})
}

func renewed(lifecycle card.Lifecycle) func() error {
	return func() error {
		ctx := context.Background()
		asked := time.Now()
		lock, err := redislock.Obtain(ctx, card.DefaultClient(card.Addresses()[0]), card.Key, card.TTL, nil)
		if err != nil {
			return err
		}
		return lifecycle.Run(asked,
			func() error { return lock.Refresh(ctx, card.TTL, nil) },
			func() error { return lock.Release(ctx) })
	}
}
