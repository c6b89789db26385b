package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
)

func withLockSafe(mutex *redsync.Mutex, renewEvery time.Duration, work func(held func() bool)) error {
	// tries = 1: to wait for the lock, call this function again.
	if err := mutex.TryLock(); err != nil {
		return err
	}
	var until atomic.Value // The end of the lease.
	until.Store(mutex.Until())

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(renewEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			if ok, _ := mutex.Extend(); !ok {
				until.Store(time.Time{}) // on_failure = "stop"
				return
			}
			until.Store(mutex.Until())
		}
	}()

	// work_ends = "at_expiry"
	work(func() bool { return time.Now().Before(until.Load().(time.Time)) })

	// stop = ["cancel", "join", "release"]
	cancel()
	<-done
	_, err := mutex.Unlock()
	return err
}
