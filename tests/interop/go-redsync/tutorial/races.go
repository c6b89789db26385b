package main

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/go-redsync/redsync/v4/redis"
)

// A raceDetector notices a renewal that ends after the work of its lease. Without such races, an
// empty log would prove nothing. It wraps the pools, so that bug.go and fix.go need no test code.
type raceDetector struct {
	stopped atomic.Bool
	onRace  func()
}

func (d *raceDetector) watch(pools []redis.Pool) []redis.Pool {
	var watched []redis.Pool
	for _, pool := range pools {
		watched = append(watched, watchedPool{pool, d})
	}
	return watched
}

type watchedPool struct {
	redis.Pool
	detector *raceDetector
}

func (p watchedPool) Get(ctx context.Context) (redis.Conn, error) {
	conn, err := p.Pool.Get(ctx)
	return watchedConn{conn, p.detector}, err
}

type watchedConn struct {
	redis.Conn
	detector *raceDetector
}

func (c watchedConn) Eval(script *redis.Script, keysAndArgs ...any) (any, error) {
	reply, err := c.Conn.Eval(script, keysAndArgs...)
	isRenewal := strings.Contains(script.Src, "PEXPIRE")
	if isRenewal && c.detector.stopped.Load() {
		c.detector.onRace()
	}
	return reply, err
}
