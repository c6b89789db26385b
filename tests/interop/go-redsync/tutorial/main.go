// Runs bug.go, fix.go or safe.go many times, and prints their log and a summary in JSON:
//
//	tutorial [-renew-every TIME] [-work TIME] bug|fix|safe LEASES [URL...]
//
// Without URLs, it uses those in REDIS_URLS, which `leasehold fake` and `leasehold test` set.
// Every lease has its own key and a long TTL, so no lock is ever taken by another or expires.
package main

import (
	"crypto/rand"
	"flag"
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
	usage   = "usage: tutorial [-renew-every TIME] [-work TIME] bug|fix|safe LEASES [URL...]"
	ttl     = 10 * time.Minute
	workers = 8
)

// By default, the work ends just when a renewal is due.
var (
	renewEvery = flag.Duration("renew-every", 10*time.Millisecond, "the time between renewals")
	workFor    = flag.Duration("work", 20*time.Millisecond, "how long the work of a lease takes")
)

type lifecycle func(*redsync.Mutex, time.Duration, func()) error

func safeInOneStep(mutex *redsync.Mutex, renewEvery time.Duration, step func()) error {
	return withLockSafe(mutex, renewEvery, func(held func() bool) {
		if held() {
			step()
		}
	})
}

func main() {
	log.SetFlags(0)
	flag.Parse()
	if flag.NArg() < 2 {
		log.Fatal(usage)
	}
	withLock := map[string]lifecycle{"bug": withLockBug, "fix": withLockFix, "safe": safeInOneStep}[flag.Arg(0)]
	leases, err := strconv.Atoi(flag.Arg(1))
	urls := flag.Args()[2:]
	if len(urls) == 0 {
		urls = strings.Split(os.Getenv("REDIS_URLS"), ",")
	}
	if withLock == nil || err != nil || leases < 1 || *renewEvery <= 0 || urls[0] == "" {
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
				err := withLock(mutex, *renewEvery, func() {
					acquired.Add(1)
					time.Sleep(*workFor)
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
