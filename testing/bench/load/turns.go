package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pingPause leaves nearly all of the proxy's time to the other clients.
	pingPause = 2 * time.Millisecond
	// discardBytes is the most that one system call takes of a download.
	discardBytes = 1 << 20
)

// downloads repeats a download on each of -connections. It prints a line when all have begun, and their rate from the
// first line of standard input until its end.
func downloads() {
	var received atomic.Int64
	var starting sync.WaitGroup
	for range *connections {
		starting.Add(1)
		go downloadForever(&received, sync.OnceFunc(starting.Done))
	}
	starting.Wait()
	fmt.Println("started")

	input := bufio.NewReader(os.Stdin)
	must(input.ReadString('\n'))
	start := time.Now()
	received.Store(0)
	must(io.Copy(io.Discard, input))
	rate := float64(received.Load()) / time.Since(start).Seconds()
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{"bytes_per_second": rate}))
}

// downloadForever checks the status and the length of each response, but not its content.
func downloadForever(received *atomic.Int64, hasBegun func()) {
	connection := must(net.Dial("tcp", *address)).(*net.TCPConn)
	reader := bufio.NewReader(connection)
	for {
		check(connection.SetDeadline(time.Now().Add(*patience)))
		must(connection.Write(anyRequest().wire))
		response := must(readHead(reader))
		if response.status != 200 || response.length != *download {
			log.Fatalf("a download got %+v", response)
		}
		hasBegun()

		for left := response.length - must(reader.Discard(reader.Buffered())); left > 0; {
			size := must(discard(connection, min(left, discardBytes)))
			received.Add(int64(size))
			left -= size
			// Otherwise this client would be unfair to its own connections.
			runtime.Gosched()
		}
	}
}

// discardBuffer is never written to.
var discardBuffer [discardBytes]byte

// discard drops received bytes without copying them (MSG_TRUNC in tcp(7)), so that the client is faster than a proxy.
func discard(connection *net.TCPConn, limit int) (size int, err error) {
	waitErr := must(connection.SyscallConn()).Read(func(descriptor uintptr) bool {
		size, _, err = unix.Recvfrom(int(descriptor), discardBuffer[:limit], unix.MSG_TRUNC)
		return err != unix.EAGAIN
	})
	switch {
	case waitErr != nil:
		return 0, waitErr
	case err == nil && size == 0:
		return 0, io.ErrUnexpectedEOF
	default:
		return size, err
	}
}

// handshakeBurst opens -connections TLS connections at once, and prints how long that took.
func handshakeBurst() {
	host := anyRequest().host
	fmt.Println("started")

	start := time.Now()
	opened := make([]net.Conn, *connections)
	var group sync.WaitGroup
	for i := range opened {
		group.Go(func() { opened[i] = must(dial(host, "http/1.1")) })
	}
	group.Wait()
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{"seconds": time.Since(start).Seconds()}))
	runtime.KeepAlive(opened)
}

// ping sends one request after another on one connection, until standard input ends. It prints a line when the
// connection is established. Each request is timed from when it is sent, so no wait includes that of earlier requests.
func ping() {
	client := newClient()
	must(client.ask(anyRequest()))
	fmt.Println("started")

	var hasEnded atomic.Bool
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		hasEnded.Store(true)
	}()

	var seen tally
	start := time.Now()
	for !hasEnded.Load() {
		sent := time.Now()
		response, err := client.ask(anyRequest())
		seen.note(sent, response, err)
		time.Sleep(pingPause)
	}
	seen.print(time.Since(start))
}
