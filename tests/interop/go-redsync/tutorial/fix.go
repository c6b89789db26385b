package main

import (
	"context"
	"log"
	"time"

	"github.com/go-redsync/redsync/v4"
)

// withLockFix waits for the renewer, so every Extend has returned before Unlock starts.
func withLockFix(mutex *redsync.Mutex, renewEvery time.Duration, work func()) error {
	if err := mutex.Lock(); err != nil {
		return err
	}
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
				if _, err := mutex.Extend(); err != nil {
					log.Println("extend:", err)
				}
			}
		}
	}()

	work()

	cancel()
	<-done
	_, err := mutex.Unlock()
	return err
}
