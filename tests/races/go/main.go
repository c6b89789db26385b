// Books the last seat (redsync, pgx with a pool and prepared statements).
// buggy: the key names the customer and not the show, so that two customers never exclude each other.
package main

import (
	"context"
	"os"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx, customer := context.Background(), "ada"
	if len(os.Args) > 2 {
		customer = os.Args[2]
	}
	db := must(pgxpool.New(ctx, os.Getenv("DATABASE_URL")))
	locks := redsync.New(goredis.NewPool(redis.NewClient(must(redis.ParseURL(os.Getenv("REDIS_URL"))))))
	key := "lock:show:1"
	if os.Args[1] == "buggy" {
		key = "lock:booking:" + customer
	}
	mutex := locks.NewMutex(key, redsync.WithExpiry(30*time.Second))
	must(0, mutex.Lock())
	defer mutex.Unlock()
	var taken int
	must(0, db.QueryRow(ctx, "select count(*) from entry where amount = $1", 10).Scan(&taken))
	if taken == 0 {
		must(db.Exec(ctx, "insert into entry (amount, note) values ($1, $2)", 10, customer))
	}
}
