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
	// togglePeriod is the time from one change under load to the next.
	togglePeriod = 5 * time.Millisecond
	// followPause keeps timed changes apart, so that none is taken together with the one before.
	followPause = 10 * time.Millisecond
)

// route is a route in a file, whose answers tell its version.
type route struct {
	template string
	version  int
}

func newRoute(version int) *route {
	return &route{string(must(os.ReadFile(*template))), version}
}

// change puts the next version in place, and says when.
func (r *route) change() time.Time {
	r.version++
	next := *template + ".next"
	check(os.WriteFile(next, []byte(strings.ReplaceAll(r.template, "@VERSION@", strconv.Itoa(r.version))), 0o644))
	now := time.Now()
	check(os.Rename(next, *routeFile))
	return now
}

// await asks until the latest version answers. Until then none older than oldest may.
func (r *route) await(client client, pace *clock, oldest int, seen *tally) head {
	for start := time.Now(); ; pace.wait() {
		answer, err := client.ask(anyRequest())
		switch {
		case time.Since(start) > patience:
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

// toggle changes the route by the clock. Versions may be passed over, but not the last.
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
