package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
)

// events counts what the noisy tenant's clients and backends saw, as evidence of its load.
var events = struct {
	sync.Mutex
	counts map[string]int
}{counts: map[string]int{}}

func count(event string) { add(event, 1) }

func add(event string, amount int) {
	events.Lock()
	defer events.Unlock()
	events.counts[event] += amount
}

// noisy serves a noisy tenant's backends. GET /start/PORT starts its clients, which send to that loopback port until
// the process ends. GET /events lists the counts since then.
func noisy() {
	http.HandleFunc("/start/{port}", func(_ http.ResponseWriter, r *http.Request) {
		events.Lock()
		defer events.Unlock()
		clear(events.counts)
		for number := range *connections {
			go noisyClient("127.0.0.1:"+r.PathValue("port"), number)
		}
	})
	http.HandleFunc("/events", func(w http.ResponseWriter, _ *http.Request) {
		events.Lock()
		defer events.Unlock()
		for event, times := range events.counts {
			fmt.Fprintln(w, event, times)
		}
	})
	serveNoisyBackends()
}

// randomCookie has no period, so that a lazy DFA cannot reuse its states.
var randomCookie = sync.OnceValue(func() []byte {
	value := make([]byte, *cookie)
	for i := range value {
		value[i] = "ab"[rand.IntN(2)]
	}
	return value
})

var noisyBody = sync.OnceValue(func() []byte { return body(*upload) })

func noisyClient(proxy string, number int) {
	for size := *upload; ; {
		connection, err := net.Dial("tcp", proxy)
		if err != nil {
			return // the quiet tenant reports a proxy that is gone
		}
		reader, wire := bufio.NewReaderSize(connection, 64<<10), noisyHead(number, size)
		for err == nil {
			// A rejection may cut the request short, and is still to be read.
			(&net.Buffers{wire, noisyBody()[:size]}).WriteTo(connection)
			if err = countResponse(reader); *pause {
				// Ever smaller uploads take what the rejected ones left of the budget.
				size = (size + 1) / 2
				break
			}
		}
		connection.Close()
	}
}

func noisyHead(number, size int) []byte {
	method := "GET"
	if size > 0 {
		method = "POST"
	}
	if *pause {
		size++
	}
	const format = "%s %s/%d HTTP/1.1\r\nHost: noisy.example\r\nAccept-Encoding: gzip, br\r\nCookie: %s\r\nContent-Length: %d\r\n\r\n"
	return fmt.Appendf(nil, format, method, *prefix, number, randomCookie(), size)
}

func countResponse(reader *bufio.Reader) error {
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	count(fmt.Sprint("status ", response.StatusCode))
	if *unread {
		count("unread " + response.Header.Get("Content-Encoding"))
		select {}
	}
	size, err := io.Copy(io.Discard, response.Body)
	if size > 2*int64(*cookie) {
		count("repeated cookie")
	}
	return err
}
