// Package card has the work and the callers that the Go programs share.
package card

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// The settings of every program; see ../../README.md.
const (
	Key        = "orders:42"
	TTL        = 2 * time.Second
	Timeout    = 300 * time.Millisecond
	Steps      = 40
	ShortSteps = 12

	stepTime = 120 * time.Millisecond
	margin   = 200 * time.Millisecond
	tries    = 30
	backoff  = 100 * time.Millisecond
)

// ErrLost ends the work.
var ErrLost = errors.New("the lock is lost")

// Modes has the ways in which a program uses its library, by name.
type Modes map[string]func() error

// Main runs the mode that the first argument names.
func Main(modes Modes) {
	run, ok := modes[os.Args[1]]
	if !ok {
		log.Fatal("unknown mode ", os.Args[1])
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

// Addresses returns host and port of each server.
func Addresses() []string {
	urls := os.Getenv("REDIS_URLS")
	if urls == "" {
		urls = os.Getenv("REDIS_URL")
	}
	return strings.Split(strings.ReplaceAll(urls, "redis://", ""), ",")
}

// DefaultClient returns a go-redis client with its default settings.
func DefaultClient(address string) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: address})
}

// CarefulClient returns a go-redis client that obeys deadlines and sends nothing twice.
func CarefulClient(address string) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: address, ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1})
}

// Work takes steps until all are done or the context ends.
func Work(ctx context.Context, steps int) error {
	for order := 1; order <= steps; order++ {
		if ctx.Err() != nil {
			return ErrLost
		}
		step(order)
	}
	return nil
}

func step(order int) {
	fmt.Println("charging order", order)
	time.Sleep(stepTime)
}

// Lease is one try to hold the lock, with a token of its own.
type Lease struct {
	Acquire func(context.Context) error
	// Renew returns how long the lease lasts, counted from the call.
	Renew   func(context.Context) (time.Duration, error)
	Release func(context.Context) error
	// Lost is the library's own signal, if it has one.
	Lost func() bool
}

// Careful does the work as the careful caller of ../../README.md.
func Careful(newLease func() Lease) error {
	for range tries {
		lease := newLease()
		sent := time.Now()
		if withTimeout(lease.Acquire) == nil && time.Since(sent) < TTL-margin {
			outcome := workUnder(lease, sent)
			if err := withTimeout(lease.Release); err != nil {
				log.Println("release:", err)
			}
			return outcome
		}
		// A try that failed may still have set the key.
		_ = withTimeout(lease.Release)
		time.Sleep(backoff)
	}
	return errors.New("the lock was not acquired")
}

func workUnder(lease Lease, sent time.Time) error {
	validity := TTL
	expired := func() bool { return time.Since(sent) > validity-margin }
	for order := 1; order <= Steps; order++ {
		if !expired() && time.Since(sent) > TTL/3 {
			sent = time.Now()
			err := withTimeout(func(ctx context.Context) (err error) {
				validity, err = lease.Renew(ctx)
				return err
			})
			if err != nil {
				return errors.Join(ErrLost, err)
			}
		}
		if expired() || lease.Lost != nil && lease.Lost() {
			return ErrLost
		}
		step(order)
	}
	return nil
}

func withTimeout(call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	return call(ctx)
}

// Check turns a refusal into an error.
func Check(granted bool, err error) error {
	if err == nil && !granted {
		return errors.New("refused")
	}
	return err
}
