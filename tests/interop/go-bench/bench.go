// Package bench runs the workloads of `cargo bench` with lock libraries in Go. Their programs have
// the arguments:
//
//	PROGRAM bench cycles|one-key TASKS KEY URL...
//
// Each line of standard input starts a turn and is its length in milliseconds. Work and TurnStats
// in benches/src/library describe the workloads and the measurements.
package bench

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Acquire waits until it holds the lock on a key, and returns a function that releases it.
type Acquire func(key string) (release func())

// Run runs the workload of the arguments that follow `bench`.
func Run(args []string, acquire Acquire) {
	tasks, _ := strconv.Atoi(args[1])
	work, key := args[0], args[2]
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		ms, _ := strconv.Atoi(lines.Text())
		length := time.Duration(ms) * time.Millisecond
		began, cpu := time.Now(), cpuTime()
		durations := make([][]time.Duration, tasks)
		var running sync.WaitGroup
		for task := range durations {
			running.Add(1)
			go func() {
				defer running.Done()
				for time.Since(began) < length {
					durations[task] = append(durations[task], cycle(acquire, key, work == "one-key"))
				}
			}()
		}
		running.Wait()
		wall, cpu := time.Since(began), cpuTime()-cpu
		least, most := len(durations[0]), 0
		for _, own := range durations {
			least, most = min(least, len(own)), max(most, len(own))
		}
		all := slices.Concat(durations...)
		slices.Sort(all)
		us := func(part float64) float64 {
			return float64(all[min(int(part*float64(len(all))), len(all)-1)].Nanoseconds()) / 1e3
		}
		share := float64(least) / float64(most)
		fmt.Println(len(all), wall.Seconds(), cpu.Seconds(), us(0.5), us(0.99), us(1), share, 0, 0)
	}
}

// cycle acquires and releases a lock, and returns how long that took. If other tasks want it, only
// the acquisition counts, and the lock is held for a millisecond.
func cycle(acquire Acquire, key string, contended bool) time.Duration {
	began := time.Now()
	release := acquire(key)
	took := time.Since(began)
	if contended {
		time.Sleep(time.Millisecond)
	}
	release()
	if contended {
		time.Sleep(time.Millisecond)
		return took
	}
	return time.Since(began)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
