package card

import (
	"context"
	"errors"
	"log"
	"time"
)

// Lifecycle is a way to renew in the background and to stop; see ../../README.md.
type Lifecycle int

// The lifecycles, which are named like their modes.
const (
	Unjoined Lifecycle = iota
	Joined
	Watchful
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
			} else if log.Println("renewal:", err); l == Watchful {
				lose()
				return
			}
		}
	}()

	var err error
	switch {
	case l != Watchful:
		err = Work(context.Background(), Steps)
	case time.Since(asked) > TTL-margin:
		err = ErrLost
	default:
		err = Work(ctx, Steps)
	}
	close(stop)
	if l != Unjoined {
		<-stopped
	}
	err = errors.Join(err, release())
	// A service would live on, and so hear of a late renewal.
	<-stopped
	return err
}
