// Package recipe runs work under a lock of go-redsync.
package recipe

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// ErrLost means that another process may have the lock.
var ErrLost = errors.New("the lock is lost")

// WithLock waits for the lock until ctx ends, and runs work under it. The context of work is
// cancelled when a renewal fails, and at the latest a tenth of the TTL before the lease ends.
//
// It is safe with the defaults of go-redis. Set ContextTimeoutEnabled, or one server that does not
// answer can keep you from getting and renewing the lock.
func WithLock(ctx context.Context, locks *redsync.Redsync, name string, ttl time.Duration,
	work func(context.Context) error) (err error) {
	mutex := locks.NewMutex(name, redsync.WithExpiry(ttl))
	// Not Lock: its tries share a token, so the late clean-up of one can delete the key of the next.
	for err = mutex.TryLockContext(ctx); err != nil; err = mutex.TryLockContext(ctx) {
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(50*time.Millisecond + rand.N(200*time.Millisecond)):
		}
	}
	call := func(request func(context.Context) (bool, error)) error {
		ctx, cancel := context.WithTimeout(context.Background(), ttl/4)
		defer cancel()
		if ok, err := request(ctx); !ok {
			return errors.Join(ErrLost, err)
		}
		return nil
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Until races with Extend, so only the renewer may call this once it runs.
	left := func() time.Duration { return time.Until(mutex.Until()) - ttl/10 }
	expiry := time.AfterFunc(left(), func() { cancel(ErrLost) })
	defer expiry.Stop()

	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			case <-time.After(ttl / 4):
			}
			if err := call(mutex.ExtendContext); err != nil {
				cancel(err)
				return
			}
			expiry.Reset(left())
		}
	}()
	defer func() {
		close(stop)
		<-stopped // No renewal may follow the release.
		if err == nil && left() <= 0 {
			err = ErrLost
		}
		_ = call(mutex.UnlockContext) // The work has been judged, and the key expires.
	}()
	return errors.Join(work(ctx), context.Cause(ctx))
}
