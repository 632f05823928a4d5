package main

import (
	"bufio"
	"fmt"
	"os"
	"sync"
	"time"
)

func ask() {
	clients := make([]client, *connections)
	seen := tally{times: make([]time.Duration, 0, 1<<18)}
	for i := range clients {
		clients[i] = newClient()
		defer clients[i].close()
		// Connecting is not part of a request's latency on a keep-alive connection, and TLS resumption needs a first
		// ticket. Compressed responses are too costly to go uncounted.
		if (i == 0 || !*reconnect) && *encoding == "" {
			seen.version = must(clients[i].ask(anyRequest())).version
		}
	}
	if *announce {
		fmt.Println("started")
	}
	if *await {
		must(bufio.NewReader(os.Stdin).ReadString('\n'))
	}
	var group sync.WaitGroup
	start, next := time.Now(), closedLoop()
	if *rate > 0 {
		next = openLoop()
	}
	if *routeFile != "" {
		route := newRoute(seen.version)
		group.Go(func() { route.toggle(&seen) })
	}
	for _, client := range clients {
		for range *streams {
			group.Go(func() { askAgainAndAgain(client, next, &seen) })
		}
	}
	group.Wait()
	seen.print(time.Since(start))
}

// schedule returns when the next request was due, and whether there is one.
type schedule func() (time.Time, bool)

func askAgainAndAgain(client client, next schedule, seen *tally) {
	version := 0
	for due, more := next(); more; due, more = next() {
		answer, err := client.ask(anyRequest())
		if err == nil && answer.version < version {
			err = fmt.Errorf("version %d after %d", answer.version, version)
		}
		version = max(version, answer.version)
		seen.note(due, answer, err)
	}
}

// closedLoop makes a request due as soon as the previous one has its response.
func closedLoop() schedule {
	end := time.Now().Add(*duration)
	return func() (time.Time, bool) {
		now := time.Now()
		return now, now.Before(end)
	}
}

// openLoop makes requests due at a fixed rate. The time that a request waits for a free connection counts as
// latency, which avoids coordinated omission.
func openLoop() schedule {
	total := int(*rate * duration.Seconds())
	queue := make(chan time.Duration, total)
	clock := newClock(tick)
	go func() {
		defer close(queue)
		for sent, now := 0, time.Duration(0); sent < total; {
			for range clock.wait() {
				now += tick
				for ; sent < min(total, int(*rate*now.Seconds())); sent++ {
					queue <- now
				}
			}
		}
	}()
	return func() (time.Time, bool) {
		due, more := <-queue
		return clock.start.Add(due), more
	}
}
