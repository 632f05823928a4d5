package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The values of -behaviour.
const (
	waits         = "wait"
	idles         = "idle"
	leaves        = "leave"
	readsSlowly   = "read-slowly"
	writesSlowly  = "write-slowly"
	neverEndsHead = "unfinished-head"
)

const (
	noisyHost = "noisy.overload.test"
	// A slow client reads slowReadBytes, or writes one byte, in each slowInterval.
	slowInterval  = time.Second
	slowReadBytes = 1024
	// slowBodyBytes is what a slow writer announces beyond -upload. It never gets that far.
	slowBodyBytes = 1 << 20
	// leaveAfter is how long a client that leaves waits for its response.
	leaveAfter = 500 * time.Millisecond
	// Idle clients arrive and return within visitorSpread. In a second, their requests would be the load.
	visitorSpread = 4 * time.Second
)

// The events that are not outcomes. The last two are gauges.
const (
	sent       = "sent"
	waiting    = "still waiting"
	connecting = "still connecting"
)

// overload runs a noisy tenant's clients until standard input ends, and prints what became of their requests.
func overload() {
	debug.SetGCPercent(100)
	if !slices.Contains([]string{waits, idles, leaves, readsSlowly, writesSlowly, neverEndsHead}, *behaviour) {
		log.Fatalf("unknown behaviour %q", *behaviour)
	}
	for range *connections {
		go overloadClient()
	}
	must(io.Copy(io.Discard, os.Stdin))
	events.Lock() // until the process ends, which closes all connections
	check(json.NewEncoder(os.Stdout).Encode(events.counts))
}

// overloadClient keeps one connection in use.
func overloadClient() {
	use := overloadHTTP1
	if *protocol == "http2" && *behaviour == neverEndsHead {
		use = neverEndHTTP2Head
	} else if *protocol == "http2" {
		use = new(http2Client).use
	}
	time.Sleep(arrivalDelay())
	for ; ; time.Sleep(reconnectPause()) {
		add(connecting, 1)
		connection, err := noisyDialer().Dial("tcp", *address)
		add(connecting, -1)
		if err != nil {
			count("not connected")
			continue
		}
		use(connection)
	}
}

// arrivalDelay spreads the clients' first connections.
func arrivalDelay() time.Duration {
	if *behaviour == idles {
		return rand.N(visitorSpread)
	}
	return rand.N(time.Second)
}

func reconnectPause() time.Duration {
	if *behaviour == idles {
		return rand.N(visitorSpread)
	}
	return retryPause()
}

// retryPause is random, so that the retries do not come in waves.
func retryPause() time.Duration { return time.Second/2 + rand.N(time.Second) }

var noisyDialer = sync.OnceValue(func() *net.Dialer {
	dialer := &net.Dialer{KeepAlive: -1, Control: likeEthernet}
	if *source != "" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(*source)}
	}
	return dialer
})

// likeEthernet gives a socket Ethernet's segment size and small buffers. The kernel sizes the proxy's buffers by the
// segment size, and with loopback's they start at megabytes and use up the whole machine's TCP memory.
func likeEthernet(_, _ string, socket syscall.RawConn) error {
	const segmentBytes, bufferBytes = 1460, 32 << 10
	return socket.Control(func(descriptor uintptr) {
		check(unix.SetsockoptInt(int(descriptor), unix.IPPROTO_TCP, unix.TCP_MAXSEG, segmentBytes))
		check(unix.SetsockoptInt(int(descriptor), unix.SOL_SOCKET, unix.SO_RCVBUF, bufferBytes))
		check(unix.SetsockoptInt(int(descriptor), unix.SOL_SOCKET, unix.SO_SNDBUF, bufferBytes))
		// Otherwise a connection from -source reserves its port for all destinations.
		check(unix.SetsockoptInt(int(descriptor), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1))
	})
}

func beginRequest() {
	count(sent)
	add(waiting, 1)
}

func endRequest(outcome string) {
	count(outcome)
	add(waiting, -1)
}

// plainCookie has a letter that HPACK's Huffman code does not shorten, so that it costs memory rather than CPU time.
func plainCookie() string { return strings.Repeat("X", *cookie) }

// acceptEncoding is the header line for -encoding, if that is set.
func acceptEncoding() string {
	if *encoding == "" {
		return ""
	}
	return "Accept-Encoding: " + *encoding + "\r\n"
}

func isCompressed(response *http.Response) bool {
	return *encoding != "" && response.Header.Get("Content-Encoding") == *encoding
}

func method() string {
	if *upload > 0 {
		return http.MethodPost
	}
	return http.MethodGet
}

// overloadRequest is what an HTTP/1.1 client sends at once.
var overloadRequest = sync.OnceValue(func() []byte {
	head := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n%sCookie: %s", method(), *prefix, noisyHost, acceptEncoding(), plainCookie())
	length := *upload
	switch *behaviour {
	case neverEndsHead:
		return head
	case writesSlowly:
		length += slowBodyBytes
	}
	return fmt.Appendf(head, "\r\nContent-Length: %d\r\n\r\n%s", length, noisyBody())
})

func overloadHTTP1(connection net.Conn) {
	defer connection.Close()
	reader := bufio.NewReaderSize(connection, slowReadBytes)
	for exchangeHTTP1(connection, reader) {
		if *behaviour == idles {
			reader.Peek(1) // returns when the proxy closes the connection
			count("closed while idle")
			return
		}
		time.Sleep(retryPause())
	}
}

// exchangeHTTP1 reports whether the connection can be used again.
func exchangeHTTP1(connection net.Conn, reader *bufio.Reader) bool {
	beginRequest()
	neverEnds := *behaviour == writesSlowly || *behaviour == neverEndsHead
	// A refusal may come before the request has been sent.
	if neverEnds {
		go writeSlowly(connection, overloadRequest(), []byte("X"))
	} else {
		go connection.Write(overloadRequest())
	}
	if *behaviour == leaves {
		check(connection.SetReadDeadline(time.Now().Add(leaveAfter)))
	}
	response, err := http.ReadResponse(reader, nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		endRequest("left")
		return false
	}
	if err != nil {
		endRequest("closed")
		return false
	}
	endRequest(fmt.Sprint(response.StatusCode))
	if isCompressed(response) {
		count("compressed")
	}
	if *behaviour == readsSlowly && response.StatusCode == http.StatusOK {
		readSlowly(response.Body)
		return false
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && !response.Close && !neverEnds
}

// writeSlowly returns when the connection is closed.
func writeSlowly(connection net.Conn, first, next []byte) {
	for _, err := connection.Write(first); err == nil; _, err = connection.Write(next) {
		time.Sleep(slowInterval)
	}
}

func readSlowly(body io.Reader) {
	buffer := make([]byte, slowReadBytes)
	for _, err := body.Read(buffer); err == nil; _, err = body.Read(buffer) {
		time.Sleep(slowInterval)
	}
	count("cut short")
}
