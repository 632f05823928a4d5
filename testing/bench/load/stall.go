package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// As in testing/bench/cgroup-v2/site.yaml.
const (
	stalledBackend = "127.0.0.1:8001"
	quietBackend   = "127.0.0.1:8002"
	stalledTLSPort = "127.0.0.1:443"
)

// clientsAtOnce is how many clients connect before the next wait for their outcome.
const clientsAtOnce = 100

var compressedResponses, sentChunks atomic.Int64

var stalledChunk = sync.OnceValue(func() []byte { return body(frameBytes) })

// stall has -connections clients that never read wait for a backend, which then sends to all of them at once. It fails
// unless a quiet tenant is served during the following -duration.
//
// With -encoding the backend sends a part of a page, which the proxy must compress for at least one client, and stalls
// again. With -upload the clients send instead, to a backend that never reads.
func stall() {
	go http.Serve(must(net.Listen("tcp", quietBackend)), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	resumed := make(chan struct{})
	clients, admitted := connectUntilStalled(resumed)
	fmt.Printf("admitted %d of %d\n", admitted, len(clients))
	check(askQuietTenant())

	// Peers on other machines do not wait for the proxy to get a turn.
	freezer := filepath.Join(*cgroup, "cgroup.freeze")
	check(os.WriteFile(freezer, []byte("1"), 0))
	close(resumed)
	awaitFullBuffers()
	check(os.WriteFile(freezer, []byte("0"), 0))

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

// awaitFullBuffers returns once the senders have written something, and then nothing more for a second.
func awaitFullBuffers() {
	var earlierChunks int64
	for range time.Tick(time.Second) {
		chunks := sentChunks.Load()
		if chunks > 0 && chunks == earlierChunks {
			return
		}
		earlierChunks = chunks
	}
}

// sendChunks calls send until that fails.
func sendChunks(send func(chunk []byte) error) {
	for send(stalledChunk()) == nil {
		sentChunks.Add(1)
	}
}

// connectUntilStalled returns when each request is either at the backend or rejected. Bodies are sent once resumed is closed.
func connectUntilStalled(resumed <-chan struct{}) (clients []*stalledClient, admitted int) {
	var undecided sync.WaitGroup
	decided := make([]sync.Once, *connections)
	forwarded := make([]atomic.Bool, *connections)
	go serveStalledBackend(resumed, func(number int) {
		decided[number].Do(func() {
			forwarded[number].Store(true)
			undecided.Done()
		})
	})

	for number := range *connections {
		undecided.Add(1)
		client := startStalledRequest(fmt.Sprintf("%s/%d", *prefix, number))
		clients = append(clients, client)
		go func() {
			status, err := client.readStatus()
			decided[number].Do(func() {
				if status != http.StatusServiceUnavailable {
					log.Fatalf("neither forwarded nor rejected: status %d, error %v", status, err)
				}
				undecided.Done()
			})
		}()
		if number%clientsAtOnce == 0 {
			undecided.Wait()
		}
	}
	undecided.Wait()

	for number, client := range clients {
		if !forwarded[number].Load() {
			continue
		}
		admitted++
		if *upload > 0 {
			go func() {
				<-resumed
				client.sendBody()
			}()
		}
	}
	return clients, admitted
}

// serveStalledBackend serves HTTP/1 and HTTP/2. It calls onRequest with the number in each request's path.
func serveStalledBackend(resumed <-chan struct{}, onRequest func(number int)) {
	server := http.Server{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: *backendStreams}}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var number int
		must(fmt.Sscanf(r.URL.Path, *prefix+"/%d", &number))
		onRequest(number)
		if *protocol == "websocket" {
			acceptUpgrade(w)
		}
		<-resumed
		if *upload == 0 {
			sendStalledResponse(w)
		}
		// The response must not end.
		select {}
	})

	// Without a fixed size, the machine's memory would not hold the backend's own buffers.
	config := net.ListenConfig{KeepAlive: -1, Control: likeEthernet}
	config.SetMultipathTCP(false)
	check(server.Serve(must(config.Listen(context.Background(), "tcp", stalledBackend))))
}

func acceptUpgrade(w http.ResponseWriter) {
	connection, _, err := http.NewResponseController(w).Hijack()
	check(err)
	must(io.WriteString(connection, "HTTP/1.1 101 Switching Protocols\r\n"+upgradeFields+"\r\n"))
}

// sendStalledResponse sends an endless body, or one page. An endless page would test the emulated processor, not the memory.
func sendStalledResponse(w http.ResponseWriter) {
	send := func(chunk []byte) error {
		if _, err := w.Write(chunk); err != nil {
			return err
		}
		return http.NewResponseController(w).Flush()
	}
	if *encoding == "" {
		sendChunks(send)
		return
	}

	w.Header().Set("Content-Type", "text/html")
	for chunk := range slices.Chunk(stalledPage(), frameBytes) {
		if send(chunk) != nil {
			return
		}
		sentChunks.Add(1)
	}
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
