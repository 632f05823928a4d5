package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	quietURL = "http://quiet.overload.test/"
	// Together 200 requests per second.
	keptAliveInterval     = 40 * time.Millisecond
	keptAliveHTTP1        = 4
	keptAliveHTTP2        = 2
	newConnectionInterval = 20 * time.Millisecond

	probeInterval = 100 * time.Millisecond
	// probeTimeout is the kubelet's default.
	probeTimeout = time.Second
)

// quietReport is read as QuietReport in xtask/cluster/src/bench/overload/outcome.rs. Times are milliseconds.
type quietReport struct {
	Requests int            `json:"requests"`
	Failures map[string]int `json:"failures"`
	// Reconnects counts the kept-alive connections that the proxy ended between two requests.
	Reconnects    int            `json:"reconnects"`
	P99           float64        `json:"p99"`
	Probes        int            `json:"probes"`
	ProbeFailures map[string]int `json:"probe_failures"`
	EditDelay     *float64       `json:"edit_delay"`
}

type quietTenant struct {
	sync.Mutex
	report quietReport
	// latencies are of the requests that started during the load.
	latencies     []time.Duration
	isUnderLoad   bool
	edited        time.Time
	editedVersion string
	ended         context.Context
	group         sync.WaitGroup
}

// quiet sends the requests of the tenant beside an overload, and probes -admin if it is set, until standard input ends.
// It never retries. The input's lines announce "load", "edit VERSION" and "recovery".
func quiet() {
	ended, end := context.WithCancel(context.Background())
	q := &quietTenant{ended: ended, report: quietReport{Failures: map[string]int{}, ProbeFailures: map[string]int{}}}
	for range keptAliveHTTP1 {
		q.group.Go(func() { q.keepAlive("kept-alive HTTP/1.1", transportFor((*http.Protocols).SetHTTP1)) })
	}
	for range keptAliveHTTP2 {
		q.group.Go(func() { q.keepAlive("kept-alive HTTP/2", transportFor((*http.Protocols).SetUnencryptedHTTP2)) })
	}
	q.group.Go(func() { q.every(newConnectionInterval, func() { q.group.Go(q.askOnNewConnection) }) })
	if *admin != "" {
		q.group.Go(func() { q.every(probeInterval, func() { q.group.Go(q.probe) }) })
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		q.enter(lines.Text())
	}
	end()
	q.group.Wait()
	if len(q.latencies) > 0 {
		slices.Sort(q.latencies)
		q.report.P99 = quantile(q.latencies, 990)
	}
	check(json.NewEncoder(os.Stdout).Encode(q.report))
}

func (q *quietTenant) enter(line string) {
	q.Lock()
	defer q.Unlock()
	switch phase, version, _ := strings.Cut(line, " "); phase {
	case "load":
		q.isUnderLoad = true
	case "edit":
		q.edited, q.editedVersion = time.Now(), version
	case "recovery":
		q.isUnderLoad = false
	default:
		log.Fatalf("unknown phase %q", line)
	}
}

func (q *quietTenant) every(interval time.Duration, work func()) {
	for ticks := time.Tick(interval); q.ended.Err() == nil; <-ticks {
		work()
	}
}

func transportFor(enable func(*http.Protocols, bool)) *http.Transport {
	protocols := new(http.Protocols)
	enable(protocols, true)
	return &http.Transport{Protocols: protocols, DisableCompression: true}
}

func (q *quietTenant) keepAlive(client string, transport *http.Transport) {
	var connection *http.ClientConn
	q.every(keptAliveInterval, func() {
		if connection != nil && (connection.Err() != nil || connection.Available() == 0) {
			connection.Close()
			connection = nil
			q.Lock()
			q.report.Reconnects++
			q.Unlock()
		}
		q.measure(client, func(ctx context.Context) (version string, err error) {
			if connection == nil {
				if connection, err = transport.NewClientConn(ctx, "http", *address); err != nil {
					return "", err
				}
			}
			if version, err = fetch(ctx, connection, quietURL, expected()); err != nil {
				connection.Close()
				connection = nil
			}
			return version, err
		})
	})
}

func (q *quietTenant) askOnNewConnection() {
	q.measure("new connection", func(ctx context.Context) (string, error) {
		return fetchOnce(ctx, *address, quietURL, expected())
	})
}

// measure records one request, which returns its route's version.
func (q *quietTenant) measure(client string, request func(context.Context) (string, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	defer cancel()
	q.Lock()
	start, isTimed := time.Now(), q.isUnderLoad
	q.Unlock()
	version, err := request(ctx)
	took := time.Since(start)
	q.Lock()
	defer q.Unlock()
	q.report.Requests++
	if isTimed {
		q.latencies = append(q.latencies, took)
	}
	if err != nil {
		q.report.Failures[client+", "+failureKind(err)]++
	} else if q.isUnderLoad && version == q.editedVersion && q.report.EditDelay == nil {
		q.report.EditDelay = new(time.Since(q.edited).Seconds() * 1e3)
	}
}

func (q *quietTenant) probe() {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	_, err := fetchOnce(ctx, *admin, "http://localhost/readyz", nil)
	q.Lock()
	defer q.Unlock()
	q.report.Probes++
	if err != nil {
		q.report.ProbeFailures[failureKind(err)]++
	}
}

func fetchOnce(ctx context.Context, address, url string, wanted []byte) (string, error) {
	connection, err := transportFor((*http.Protocols).SetHTTP1).NewClientConn(ctx, "http", address)
	if err != nil {
		return "", err
	}
	defer connection.Close()
	return fetch(ctx, connection, url, wanted)
}

// wrongResponse is a failure whose text is its kind.
type wrongResponse string

func (w wrongResponse) Error() string { return string(w) }

// fetch returns the route's version. Any body is correct if none is wanted.
func fetch(ctx context.Context, connection *http.ClientConn, url string, wanted []byte) (string, error) {
	response, err := connection.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
	case response.StatusCode != http.StatusOK:
		err = wrongResponse(fmt.Sprint("status ", response.StatusCode))
	case wanted != nil && !bytes.Equal(got, wanted):
		err = wrongResponse("wrong body")
	}
	return response.Header.Get("X-Version"), err
}

func failureKind(err error) string {
	var wrong wrongResponse
	switch {
	case errors.As(err, &wrong):
		return string(wrong)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "timeout"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "no free port"
	default:
		return "closed or reset"
	}
}
