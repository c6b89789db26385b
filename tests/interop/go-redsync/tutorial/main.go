// Runs bug.go or fix.go many times, and prints their log and a summary in JSON:
//
//	tutorial bug|fix LEASES [URL...]
//
// Without URLs, it uses those in REDIS_URLS, which `leasehold fake` sets.
// Every lease has its own key and a long TTL, so no lock is ever taken by another or expires.
package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	rsredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const (
	usage      = "usage: tutorial bug|fix LEASES [URL...]"
	ttl        = 10 * time.Minute
	renewEvery = 10 * time.Millisecond
	// The work ends just when a renewal is due.
	workFor = 2 * renewEvery
	workers = 8
)

type lifecycle func(*redsync.Mutex, time.Duration, func()) error

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal(usage)
	}
	withLock := map[string]lifecycle{"bug": withLockBug, "fix": withLockFix}[os.Args[1]]
	leases, err := strconv.Atoi(os.Args[2])
	urls := os.Args[3:]
	if len(urls) == 0 {
		urls = strings.Split(os.Getenv("REDIS_URLS"), ",")
	}
	if withLock == nil || err != nil || leases < 1 || urls[0] == "" {
		log.Fatal(usage)
	}
	var pools []rsredis.Pool
	for _, url := range urls {
		options, err := redis.ParseURL(url)
		if err != nil {
			log.Fatal(err)
		}
		pools = append(pools, goredis.NewPool(redis.NewClient(options)))
	}
	log.SetOutput(os.Stdout)
	run(withLock, leases, pools)
}

func run(withLock lifecycle, leases int, pools []rsredis.Pool) {
	var acquired, raced atomic.Int64
	var running sync.WaitGroup
	for worker := range workers {
		running.Add(1)
		go func() {
			defer running.Done()
			for lease := worker; lease < leases; lease += workers {
				detector := raceDetector{onRace: sync.OnceFunc(func() { raced.Add(1) })}
				locks := redsync.New(detector.watch(pools)...)
				mutex := locks.NewMutex("tutorial:"+rand.Text(), redsync.WithExpiry(ttl))
				err := withLock(mutex, renewEvery, func() {
					acquired.Add(1)
					time.Sleep(workFor)
					detector.stopped.Store(true)
				})
				if err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	running.Wait()
	fmt.Printf("{\"acquired\": %d, \"raced\": %d}\n", acquired.Load(), raced.Load())
}
