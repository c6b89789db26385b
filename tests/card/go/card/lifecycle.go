package card

import (
	"context"
	"errors"
	"log"
	"time"
)

// Lifecycle is a way to renew in the background and to stop; see ../../README.md.
type Lifecycle struct {
	// Watches ends the work when the lease ends.
	Watches bool
	// Stops ends the work and the renewer when a renewal fails.
	Stops bool
	// Sleeps and Joins say what comes between the cancel and the release.
	Sleeps, Joins bool
}

// The lifecycles, which are named like their modes.
var (
	Unjoined = Lifecycle{}
	Joined   = Lifecycle{Joins: true}
	Watchful = Lifecycle{Watches: true, Stops: true, Joins: true}
)

// Run does the work under a lock that was asked for at the given time, and releases it.
func (l Lifecycle) Run(asked time.Time, renew, release func() error) error {
	ctx, lose := context.WithCancel(context.Background())
	defer lose()
	expiry := time.AfterFunc(TTL-margin-time.Since(asked), lose)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			case <-time.After(TTL / 4):
			}
			asked := time.Now()
			if err := renew(); err == nil {
				expiry.Reset(TTL - margin - time.Since(asked))
			} else if log.Println("renewal:", err); l.Stops {
				lose()
				return
			}
		}
	}()

	var err error
	switch {
	case !l.Watches:
		err = Work(context.Background(), Steps)
	case time.Since(asked) > TTL-margin:
		err = ErrLost
	default:
		err = Work(ctx, Steps)
	}
	close(stop)
	if l.Sleeps {
		time.Sleep(TTL / 4)
	}
	if l.Joins {
		<-stopped
	}
	err = errors.Join(err, release())
	// A service would live on, and so hear of a late renewal.
	<-stopped
	return err
}
