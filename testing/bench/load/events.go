package main

import (
	"bufio"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

const eventInterval = time.Second

// serveEvents sends as many numbered server-sent events as the query's count.
func serveEvents(w http.ResponseWriter, r *http.Request) {
	count, _ := strconv.Atoi(r.FormValue("count")) // the client notices an empty stream
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")
	for number := range count {
		fmt.Fprintf(w, "data: %d\n\n", number)
		if http.NewResponseController(w).Flush() != nil {
			return
		}
		time.Sleep(eventInterval)
	}
}

// readEvents asks an origin for a stream, and checks that all of its events arrive.
func readEvents(transport http.RoundTripper, origin string, count int) error {
	client := http.Client{Transport: transport, Timeout: time.Duration(count)*eventInterval + time.Minute}
	response, err := client.Get(fmt.Sprintf("%s/events?count=%d", origin, count))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	received := 0
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if lines.Text() == fmt.Sprintf("data: %d", received) {
			received++
		}
	}
	if received != count {
		return errors.Join(fmt.Errorf("%s with %d of %d events", response.Status, received, count), lines.Err())
	}
	return lines.Err()
}
