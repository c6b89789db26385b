// The report card's program for rueidislock.
package main

import (
	"context"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"

	"leasehold/card/card"
)

func main() { card.Main(card.Modes{"readme": readme, "careful": careful}) }

func options() rueidislock.LockerOption {
	return rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: card.Addresses()},
		KeyValidity:    card.TTL,
		KeyMajority:    1,
		NoLoopTracking: true,
	}
}

func readme() error {
	locker, err := rueidislock.NewLocker(options())
	if err != nil {
		return err
	}
	defer locker.Close()
	ctx, release, err := locker.WithContext(context.Background(), card.Key)
	if err != nil {
		return err
	}
	defer release()
	return card.Work(ctx, card.Steps)
}

func careful() error {
	settings := options()
	settings.ExtendInterval = card.TTL / 3
	settings.TryNextAfter = card.Timeout
	// A try that is sent twice is denied by its own key, and a denied try is not cleaned up.
	settings.ClientOption.DisableRetry = true
	locker, err := rueidislock.NewLocker(settings)
	if err != nil {
		return err
	}
	defer locker.Close()
	client := locker.Client()
	return card.Careful(func() card.Lease {
		var held context.Context
		var release context.CancelFunc
		return card.Lease{
			// The context that is passed here would limit the whole lease, not only the try.
			Acquire: func(context.Context) (err error) {
				held, release, err = locker.TryWithContext(context.Background(), card.Key)
				return err
			},
			// Only the library can renew, so this asks how long its renewals have made the key last.
			Renew: func(ctx context.Context) (time.Duration, error) {
				left, err := client.Do(ctx, client.B().Pttl().Key("rueidislock:0:"+card.Key).Build()).AsInt64()
				return time.Duration(left) * time.Millisecond, card.Check(held.Err() == nil, err)
			},
			Release: func(context.Context) error {
				release()
				return nil
			},
			Lost: func() bool { return held.Err() != nil },
		}
	})
}
