package main

import (
	"encoding/json"
	"log"
	"os"
	"slices"
	"sync"
	"time"
)

// tally holds the results of a run.
type tally struct {
	sync.Mutex
	times []time.Duration
	wrong int
	// size is the size of the last response: including the head for HTTP/1.1, otherwise only the body.
	size int
	// bodyBytes is the sum of all bodies as they were sent. slow counts the responses of the slow endpoint.
	bodyBytes, slow int
	// changes counts the route versions seen in responses. version is the latest.
	changes, version int
}

func (t *tally) note(since time.Time, answer head, err error) {
	took := time.Since(since)
	t.Lock()
	defer t.Unlock()
	// Without the requests that timed out, a stalled server would seem fast.
	t.times = append(t.times, took)
	if err != nil {
		if t.wrong++; t.wrong == 1 {
			log.Print("the first wrong answer: ", err)
		}
		return
	}
	t.size = answer.size + answer.length
	t.bodyBytes += answer.length
	if answer.slow {
		t.slow++
	}
	if answer.version > t.version {
		t.changes, t.version = t.changes+1, answer.version
	}
}

// quantile is in milliseconds.
func quantile(sorted []time.Duration, permille int) float64 {
	return sorted[(len(sorted)*permille-1)/1000].Seconds() * 1e3
}

// print reports times in milliseconds.
func (t *tally) print(took time.Duration) {
	if len(t.times) == 0 {
		log.Fatal("nothing was answered")
	}
	slices.Sort(t.times)
	var sum time.Duration
	for _, one := range t.times {
		sum += one
	}
	at := func(permille int) float64 { return quantile(t.times, permille) }
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"responses": len(t.times) - t.wrong, "wrong": t.wrong, "size": t.size, "changes": t.changes, "seconds": took.Seconds(),
		"body_bytes": t.bodyBytes, "slow": t.slow,
		"mean": sum.Seconds() * 1e3 / float64(len(t.times)), "p50": at(500), "p99": at(990), "p999": at(999), "max": at(1000),
	}))
}
