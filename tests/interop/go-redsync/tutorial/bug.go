package main

import (
	"context"
	"log"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// withLockBug can log "lock already taken": Unlock may overtake an Extend that has started.
func withLockBug(mutex *redsync.Mutex, renewEvery time.Duration, work func()) error {
	if err := mutex.Lock(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		ticker := time.NewTicker(renewEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				if _, err := mutex.Extend(); err != nil {
					log.Println("extend:", err)
				}
			}
		}
	}()

	work()

	cancel()
	_, err := mutex.Unlock()
	return err
}
