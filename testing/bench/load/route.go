package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	// togglePeriod is the interval between changes under load.
	togglePeriod = 5 * time.Millisecond
	// followPause separates timed changes, so that none is batched with the previous one.
	followPause = 10 * time.Millisecond
)

// route is a route in a file, whose responses carry its version.
type route struct {
	template string
	version  int
}

func newRoute(version int) *route {
	return &route{string(must(os.ReadFile(*template))), version}
}

// change writes the next version and returns the time of the write.
func (r *route) change() time.Time {
	r.version++
	next := *template + ".next"
	check(os.WriteFile(next, []byte(strings.ReplaceAll(r.template, "@VERSION@", strconv.Itoa(r.version))), 0o644))
	now := time.Now()
	check(os.Rename(next, *routeFile))
	return now
}

// await sends requests until the latest version responds. Until then, no version before oldest may respond.
func (r *route) await(client client, pace *clock, oldest int, seen *tally) head {
	for start := time.Now(); ; pace.wait() {
		answer, err := client.ask(anyRequest())
		switch {
		case time.Since(start) > *patience:
			log.Fatalf("version %d is not served", r.version)
		case err != nil:
			seen.note(start, answer, err)
		case answer.version == r.version:
			return answer
		case answer.version < oldest || answer.version > r.version:
			seen.note(start, answer, fmt.Errorf("version %d while %d is awaited", answer.version, r.version))
		}
	}
}

// toggle changes the route periodically. Versions may be skipped, except the last.
func (r *route) toggle(seen *tally) {
	first, pace := r.version, newClock(togglePeriod)
	for time.Since(pace.start) < *duration {
		r.change()
		pace.wait()
	}
	r.await(newClient(), pace, first, seen)
}

func follow() {
	client, pace := newClient(), newClock(tick)
	route := newRoute(must(client.ask(anyRequest())).version)
	var seen tally
	for time.Since(pace.start) < *duration {
		changed := route.change()
		seen.note(changed, route.await(client, pace, route.version-1, &seen), nil)
		time.Sleep(followPause)
	}
	seen.print(time.Since(pace.start))
}
