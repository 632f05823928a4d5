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
	"strings"
	"sync"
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

// stall has -connections clients that never read wait for a backend, which then sends to all of them at once. It fails
// unless a quiet tenant is served during the following -duration.
func stall() {
	go http.Serve(must(net.Listen("tcp", quietBackend)), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	clients, forwarded := connectUntilStalled()
	fmt.Printf("admitted %d of %d\n", len(forwarded), len(clients))
	check(askQuietTenant())

	// Backends on other machines do not wait for the proxy to get a turn.
	freezer := filepath.Join(*cgroup, "cgroup.freeze")
	check(os.WriteFile(freezer, []byte("1"), 0))
	burst := append([]byte("HTTP/1.1 200 OK\r\n\r\n"), body(burstBytes)...)
	for _, connection := range forwarded {
		check(connection.SetWriteBuffer(burstBytes))
		connection.Write(burst) // its request may have been cancelled
	}
	check(os.WriteFile(freezer, []byte("0"), 0))

	for _, connection := range forwarded {
		go func() {
			for _, err := connection.Write(burst); err == nil; _, err = connection.Write(burst) {
			}
		}()
	}
	for end := time.Now().Add(*duration); time.Now().Before(end); time.Sleep(probeInterval) {
		check(askQuietTenant())
	}
	for _, client := range clients {
		client.Close()
	}
}

// connectUntilStalled returns when each request is either at the backend or rejected.
func connectUntilStalled() (clients []net.Conn, forwarded []*net.TCPConn) {
	var undecided sync.WaitGroup
	decided := make([]sync.Once, *connections)
	var lock sync.Mutex
	go http.Serve(must(net.Listen("tcp", stalledBackend)), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var number int
		must(fmt.Sscanf(r.URL.Path, "/%d", &number))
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
		must(fmt.Fprintf(client, "GET /%d HTTP/1.1\r\nHost: %s\r\n\r\n", number, noisyHost))
		go func() {
			status, _ := bufio.NewReaderSize(client, slowReadBytes).ReadString('\n')
			decided[number].Do(func() {
				if !strings.HasPrefix(status, "HTTP/1.1 503") {
					log.Fatalf("neither forwarded nor rejected: %q", status)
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
