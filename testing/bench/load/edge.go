package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// As in xtask/cluster/src/bench/edge/site.rs.
const (
	edgeHosts     = 1000
	edgePages     = 4
	edgeServices  = 50
	edgeEndpoints = 5
	// The Service after the last has the event streams.
	eventService = edgeServices
	changingHost = "changing.example"
)

const (
	// The nth host gets a share of the requests that is proportional to n to the power of -zipfExponent.
	zipfExponent = 1.1
	// Together 200 open streams.
	streamInterval  = 50 * time.Millisecond
	eventsPerStream = 10
	// edgeWarmUp lasts until as many streams end as begin, and as many connections.
	edgeWarmUp      = eventsPerStream * eventInterval
	versionInterval = 100 * time.Millisecond
	edgePageBytes   = 3 << 10
)

// edge sends uneven traffic to many TLS hosts, and opens event streams. It prints a line after the warm-up.
func edge() {
	// Each has connections of its own, as browsers do.
	transports := []*http.Transport{edgeTransport("h2"), edgeTransport("h2"), edgeTransport("h2"), edgeTransport("http/1.1")}
	var results tally
	go openStreams(transports[0], &results)
	go watchVersions(transports[0], &results)

	random := rand.New(rand.NewPCG(1, 1))
	sendUnevenly(transports, random, edgeWarmUp, new(tally))
	fmt.Println("measuring")
	sendUnevenly(transports, random, *duration, &results).Wait()
	results.Lock() // until the process ends
	results.print(*duration)
}

// sendUnevenly sends requests at -rate, and returns those that are still open.
func sendUnevenly(transports []*http.Transport, random *rand.Rand, length time.Duration, results *tally) *sync.WaitGroup {
	hosts := rand.NewZipf(random, zipfExponent, 1, edgeHosts-1)
	period := time.Duration(float64(time.Second) / *rate)
	ticks := newClock(period)
	defer ticks.timer.Close()
	var open sync.WaitGroup
	for due := ticks.start; due.Sub(ticks.start) < length; {
		for range ticks.wait() {
			due = due.Add(period)
			scheduled := due
			transport := transports[random.IntN(len(transports))]
			host := int(hosts.Uint64())
			page := random.IntN(edgePages)
			open.Go(func() {
				url := fmt.Sprintf("%s/page-%d/42", edgeOrigin(host), page)
				response, err := getPage(transport, url, (host*edgePages+page)%edgeServices)
				results.note(scheduled, response, err)
			})
		}
	}
	return &open
}

func openStreams(transport *http.Transport, results *tally) {
	for range time.Tick(streamInterval) {
		go func() {
			start := time.Now()
			if err := readEvents(transport, edgeOrigin(rand.IntN(edgeHosts)), eventsPerStream); err != nil {
				results.note(start, head{}, err)
			}
		}()
	}
}

// watchVersions notes each new version of the route that changes.
func watchVersions(transport *http.Transport, results *tally) {
	latest := 0
	for range time.Tick(versionInterval) {
		start := time.Now()
		if response, err := getPage(transport, "https://"+changingHost+"/", eventService); err == nil && response.version > latest {
			latest = response.version
			results.note(start, response, nil)
		}
	}
}

func edgeOrigin(host int) string { return fmt.Sprintf("https://host-%05d.example", host) }

func edgeTransport(alpn string) *http.Transport {
	return &http.Transport{
		ForceAttemptHTTP2:  alpn == "h2",
		DisableCompression: true,
		IdleConnTimeout:    edgeWarmUp,
		// A browser's.
		MaxIdleConnsPerHost: 6,
		DialTLSContext: func(ctx context.Context, _, authority string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(authority)
			return (&tls.Dialer{Config: settings(host, alpn)}).DialContext(ctx, "tcp", *address)
		},
	}
}

// getPage checks that the page is whole, and from this Service.
func getPage(transport *http.Transport, url string, service int) (head, error) {
	response, err := (&http.Client{Transport: transport, Timeout: *patience}).Get(url)
	if err != nil {
		return head{}, err
	}
	defer response.Body.Close()
	length, err := io.Copy(io.Discard, response.Body)
	if err == nil && (length != edgePageBytes || response.Header.Get("X-Service") != strconv.Itoa(service)) {
		err = fmt.Errorf("%s: %s with %d bytes, %v", url, response.Status, length, response.Header)
	}
	version, _ := strconv.Atoi(response.Header.Get("X-Version")) // only one route has it
	return head{length: int(length), version: version}, err
}

// edgeBackend is all endpoints, at 127.1.SERVICE.ENDPOINT. The first never responds. -address returns how many
// connections they have accepted.
func edgeBackend() {
	_, port, _ := net.SplitHostPort(*address)
	var accepted atomic.Int64
	countAccepted := func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			accepted.Add(1)
		}
	}
	for service := range eventService + 1 {
		for endpoint := 1; endpoint <= edgeEndpoints; endpoint++ {
			server := http.Server{Handler: serviceHandler(service), ConnState: countAccepted}
			if service == 0 && endpoint == 1 {
				server.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			}
			go server.Serve(must(net.Listen("tcp", fmt.Sprintf("127.1.%d.%d:%s", service, endpoint, port))))
		}
	}
	check(http.ListenAndServe(*address, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, accepted.Load()) })))
}

func serviceHandler(service int) http.Handler {
	page := body(edgePageBytes)
	routes := http.NewServeMux()
	routes.HandleFunc("/events", serveEvents)
	routes.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(page)))
		w.Header().Set("X-Service", strconv.Itoa(service))
		w.Write(page)
	})
	return routes
}
