// Package recipe runs work under a lock of go-redsync.
package recipe

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// ErrLost means that another process may have the lock.
var ErrLost = errors.New("the lock is lost")

var incurable = regexp.MustCompile(`NOAUTH|WRONGPASS|NOPERM|WRONGTYPE|ERR (AUTH|DB|invalid|unknown)|client is closed`)

// checked reads the clock whenever the work asks, because a timer comes too late after a pause.
type checked struct {
	context.Context
	check func()
}

type readClock struct{}

func (c checked) Err() error            { c.Value(readClock{}); return c.Context.Err() }
func (c checked) Done() <-chan struct{} { c.Value(readClock{}); return c.Context.Done() }

// Value is the one method that a derived context always passes on to its parent.
func (c checked) Value(key any) any {
	if key == (readClock{}) {
		c.check()
	}
	return c.Context.Value(key)
}

// Check returns an error if the work must stop. Call it before each step. Unlike Err and Done, it
// also reads the clock for a derived context, such as one from context.WithTimeout or errgroup.
func Check(ctx context.Context) error {
	ctx.Value(readClock{})
	return context.Cause(ctx)
}

// WithLock is like WithLockWithin, but waits until ctx ends.
func WithLock(ctx context.Context, locks *redsync.Redsync, name string, ttl time.Duration,
	work func(context.Context) error) error {
	return WithLockWithin(ctx, locks, name, ttl, math.MaxInt64, work)
}

// WithLockWithin waits up to wait for the lock, and runs work under it. The context of work is
// cancelled once the key is no longer ours, or less than a tenth of the TTL is left. Until then, a
// failed renewal is retried.
//
// It is safe with the defaults of go-redis. Set ContextTimeoutEnabled, or one server that does not
// answer can keep you from getting and renewing the lock.
func WithLockWithin(ctx context.Context, locks *redsync.Redsync, name string, ttl, wait time.Duration,
	work func(context.Context) error) error {
	mutex, began := locks.NewMutex(name, redsync.WithExpiry(ttl)), time.Now()
	// Not Lock: its tries share a token, so the late clean-up of one can delete the key of the next.
	for err := mutex.TryLockContext(ctx); err != nil; err = mutex.TryLockContext(ctx) {
		taken := errors.As(err, new(*redsync.ErrNodeTaken))
		if time.Since(began) >= wait || (!taken && incurable.MatchString(err.Error())) {
			return err
		}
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
	var until atomic.Value // mutex.Until would race with a renewal.
	until.Store(mutex.Until())
	left := func() time.Duration { return time.Until(until.Load().(time.Time)) - ttl/10 }
	var failure atomic.Pointer[error] // That of the last renewal.
	failure.Store(new(error))
	check := func() {
		if left() <= 0 {
			cancel(cmp.Or(*failure.Load(), ErrLost))
		}
	}
	expiry := time.AfterFunc(left(), check)
	defer expiry.Stop()

	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for pause := ttl / 4; ; {
			select {
			case <-stop:
				return
			case <-time.After(pause):
			}
			if left() <= 0 {
				return
			}
			err := call(mutex.ExtendContext)
			failure.Store(&err)
			switch {
			case err == nil:
				until.Store(mutex.Until())
				expiry.Reset(left())
				pause = ttl / 4
			case errors.As(err, new(*redsync.ErrTaken)):
				cancel(err)
				return
			default:
				pause = ttl / 20
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped // No renewal may follow the release.

		_ = call(mutex.UnlockContext) // The work has been judged, and the key expires.
	}()
	err := work(checked{ctx, check})
	check()
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		return errors.Join(err, cause)
	}
	return err
}
