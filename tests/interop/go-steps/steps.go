// Package steps runs the steps of ../README.md with any Go lock library.
package steps

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

// Arguments is the command line.
type Arguments struct {
	Key    string
	TTL    time.Duration
	Option string
	URLs   []string
}

// ParseArguments exits if the command line is wrong.
func ParseArguments() Arguments {
	if len(os.Args) < 5 {
		log.Fatal("arguments: KEY TTL_MS OPTION URL...")
	}
	ttl, err := time.ParseDuration(os.Args[2] + "ms")
	if err != nil {
		log.Fatal(err)
	}
	return Arguments{Key: os.Args[1], TTL: ttl, Option: os.Args[3], URLs: os.Args[4:]}
}

// Lock holds the calls of a library.
type Lock struct {
	Acquire, Renew, Release func() error
}

// Run answers steps until standard input ends.
func Run(lock Lock) {
	renewed := make(chan error)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var err error
		switch step := lines.Text(); step {
		case "acquire":
			err = lock.Acquire()
		case "renew":
			go func() {
				err := lock.Renew()
				if err != nil {
					// At once, as a renewer would: `join` may have to wait for a release.
					fmt.Fprintln(os.Stderr, "renewal:", oneLine(err))
				}
				renewed <- err
			}()
		case "join":
			err = <-renewed
		case "release":
			err = lock.Release()
		default:
			log.Fatalf("unknown step %q", step)
		}
		if err == nil {
			fmt.Println("ok")
		} else {
			fmt.Println("error", oneLine(err))
		}
	}
}

// Some errors have several lines.
func oneLine(err error) string {
	return strings.Join(strings.Fields(err.Error()), " ")
}
