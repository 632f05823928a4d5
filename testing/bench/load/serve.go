package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The endpoints of -endpoints. Each works on a limited number of requests at once and queues the others, so that
// sending too many to the slow one shows in the tail latency.
const (
	serviceTime      = 4 * time.Millisecond
	slowServiceTime  = 10 * serviceTime
	endpointCapacity = 8
)

// From this size on, uploads go to net/http. For smaller ones its cost per request would leave the proxy idle.
const largeUpload = 1 << 20

// responder returns the next response. It may use the buffer.
type responder func(buffer []byte) []byte

func serve() {
	switch {
	case *upload >= largeUpload:
		check(http.ListenAndServe(*address, uploadHandler()))
	case *encoding != "":
		accept(*address, http1Server(pageResponder()))
	case *endpoints > 1:
		serveEndpoints()
	default:
		response := plainResponse("")
		accept(*address, http1Server(func([]byte) []byte { return response }))
	}
}

func accept(address string, handle func(net.Conn)) {
	listener := must(net.Listen("tcp", address))
	for {
		connection := must(listener.Accept())
		go func() {
			defer connection.Close()
			handle(connection)
		}()
	}
}

// uploadHandler responds once it has read and checked the whole body.
func uploadHandler() http.HandlerFunc {
	uploaded := body(*upload)
	readers := sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 64<<10) }}
	return func(w http.ResponseWriter, r *http.Request) {
		reader := readers.Get().(*bufio.Reader)
		defer readers.Put(reader)
		reader.Reset(r.Body)
		if r.ContentLength != int64(len(uploaded)) || compare(reader, uploaded) != nil {
			http.Error(w, "another body", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Content-Length", strconv.Itoa(*download))
		w.Write(expected())
	}
}

// serveEndpoints listens on 127.0.0.1, 127.0.0.2 and so on. The first is the slow one.
func serveEndpoints() {
	port := must(net.ResolveTCPAddr("tcp", *address)).Port
	for host := 2; host <= *endpoints; host++ {
		go accept(fmt.Sprintf("127.0.0.%d:%d", host, port), http1Server(endpoint(serviceTime, "")))
	}
	accept(*address, http1Server(endpoint(slowServiceTime, "X-Slow: 1\r\n")))
}

func endpoint(serviceTime time.Duration, fields string) responder {
	response, working := plainResponse(fields), make(chan struct{}, endpointCapacity)
	return func([]byte) []byte {
		working <- struct{}{}
		time.Sleep(serviceTime)
		<-working
		return response
	}
}

func pageResponder() responder {
	pages() // before the first request
	head := responseHead("text/html", "")
	var requests atomic.Uint64
	return func(buffer []byte) []byte { return appendPage(append(buffer, head...), requests.Add(1)) }
}

func responseHead(contentType, fields string) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: %s\r\nContent-Length: %d\r\n%s\r\n", contentType, *download, fields)
}

func plainResponse(fields string) []byte {
	return append(responseHead("text/plain", fields), expected()...)
}

// http1Server responds once it has read and checked the whole body. nginx would respond before reading any of it.
func http1Server(respond responder) func(net.Conn) {
	uploaded := body(*upload)
	return func(connection net.Conn) {
		reader, buffer := bufio.NewReaderSize(connection, 64<<10), make([]byte, 0, *download+1024)
		for {
			h, err := readHead(reader)
			if err != nil || h.length != len(uploaded) || compare(reader, uploaded) != nil {
				return
			}
			if h.websocketKey != "" {
				echoMessages(reader, connection, h.websocketKey)
				return
			}
			if _, err := connection.Write(respond(buffer)); err != nil {
				return
			}
		}
	}
}
