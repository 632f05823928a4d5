package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// As in testing/bench/cgroup-v2/site.yaml.
const (
	stalledBackend = "127.0.0.1:8001"
	quietBackend   = "127.0.0.1:8002"
)

const (
	// burstBytes fills a receive buffer of the default size.
	burstBytes = 128 << 10
	// clientsAtOnce is how many clients connect before the next wait for their outcome.
	clientsAtOnce = 100
)

var compressedResponses atomic.Int64

// stall has -connections clients that never read wait for a backend, which then sends to all of them at once. It fails
// unless a quiet tenant is served during the following -duration. With -encoding the backend sends a part of a page, which
// the proxy must compress for at least one client, and stalls again.
func stall() {
	go http.Serve(must(net.Listen("tcp", quietBackend)), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	clients, forwarded := connectUntilStalled()
	fmt.Printf("admitted %d of %d\n", len(forwarded), len(clients))
	check(askQuietTenant())

	// Backends on other machines do not wait for the proxy to get a turn.
	freezer := filepath.Join(*cgroup, "cgroup.freeze")
	check(os.WriteFile(freezer, []byte("1"), 0))
	burst := responseBurst()
	for _, connection := range forwarded {
		check(connection.SetWriteBuffer(burstBytes))
		connection.Write(burst) // its request may have been cancelled
	}
	check(os.WriteFile(freezer, []byte("0"), 0))

	for _, connection := range forwarded {
		go continueResponse(connection, burst)
	}
	for end := time.Now().Add(*duration); time.Now().Before(end); time.Sleep(probeInterval) {
		check(askQuietTenant())
	}
	for _, client := range clients {
		client.Close()
	}

	if *encoding != "" {
		log.Printf("compressed %d", compressedResponses.Load())
		if compressedResponses.Load() == 0 {
			log.Fatal("the responses were not the intended load")
		}
	}
}

// responseBurst is the start of a response without a length.
func responseBurst() []byte {
	if *encoding != "" {
		return append([]byte("HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n"), stalledPage()[:burstBytes]...)
	}
	return append([]byte("HTTP/1.1 200 OK\r\n\r\n"), body(burstBytes)...)
}

// continueResponse sends what follows the burst. An endless page would test the emulated processor, not the memory.
func continueResponse(connection net.Conn, burst []byte) {
	if *encoding != "" {
		connection.Write(stalledPage()[burstBytes:])
		return
	}
	for _, err := connection.Write(burst); err == nil; _, err = connection.Write(burst) {
	}
}

// connectUntilStalled returns when each request is either at the backend or rejected.
func connectUntilStalled() (clients []net.Conn, forwarded []*net.TCPConn) {
	var undecided sync.WaitGroup
	decided := make([]sync.Once, *connections)
	var lock sync.Mutex
	go http.Serve(must(net.Listen("tcp", stalledBackend)), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var number int
		must(fmt.Sscanf(r.URL.Path, *prefix+"/%d", &number))
		connection, _, err := http.NewResponseController(w).Hijack()
		check(err)
		decided[number].Do(func() {
			lock.Lock()
			defer lock.Unlock()
			forwarded = append(forwarded, connection.(*net.TCPConn))
			undecided.Done()
		})
	}))

	for number := range *connections {
		undecided.Add(1)
		client := must(noisyDialer().Dial("tcp", *address))
		clients = append(clients, client)
		must(fmt.Fprintf(client, "GET %s/%d HTTP/1.1\r\nHost: %s\r\n%s\r\n", *prefix, number, noisyHost, acceptEncoding()))
		go func() {
			response, err := http.ReadResponse(bufio.NewReaderSize(client, slowReadBytes), nil)
			if err == nil && isCompressed(response) {
				compressedResponses.Add(1)
			}
			decided[number].Do(func() {
				if err != nil {
					log.Fatalf("neither forwarded nor rejected: %v", err)
				}
				if response.StatusCode != http.StatusServiceUnavailable {
					log.Fatalf("neither forwarded nor rejected: %s", response.Status)
				}
				undecided.Done()
			})
		}()
		if number%clientsAtOnce == 0 {
			undecided.Wait()
		}
	}
	undecided.Wait()
	return clients, forwarded
}

func askQuietTenant() error {
	request := must(http.NewRequest(http.MethodGet, quietURL, nil))
	request.URL.Host = *address
	request.Close = true
	response, err := (&http.Client{Timeout: *patience}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the quiet tenant got %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
