// A job that renews its go-redsync lock in the background. Its argument says how it stops the
// renewer before the release: cancel, sleep or join. Only the last one rules out go-redsync #158.
//
//	go build -o job .
//	leasehold init -- ./job sleep
//	leasehold check lock.toml
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const (
	ttl        = 2 * time.Second
	renewEvery = ttl / 4
)

func main() {
	if len(os.Args) != 2 || !slices.Contains([]string{"cancel", "sleep", "join"}, os.Args[1]) {
		log.Fatal("usage: job cancel|sleep|join")
	}
	var pools []redsyncredis.Pool
	for _, url := range strings.Split(cmp.Or(os.Getenv("REDIS_URLS"), os.Getenv("REDIS_URL")), ",") {
		options, err := redis.ParseURL(url)
		if err != nil {
			log.Fatal("REDIS_URLS or REDIS_URL: ", err)
		}
		pools = append(pools, goredis.NewPool(redis.NewClient(options)))
	}
	locks := redsync.New(pools...)
	if err := run(locks.NewMutex("lock:orders", redsync.WithExpiry(ttl)), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(mutex *redsync.Mutex, stop string) error {
	if err := mutex.Lock(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		renew(ctx, mutex)
	}()

	for order := range 42 {
		fmt.Println("charging order", order)
		time.Sleep(100 * time.Millisecond)
	}

	cancel()
	switch stop {
	case "sleep":
		time.Sleep(renewEvery)
	case "join":
		<-ended
	}
	_, err := mutex.Unlock()
	return err
}

func renew(ctx context.Context, mutex *redsync.Mutex) {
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
}
