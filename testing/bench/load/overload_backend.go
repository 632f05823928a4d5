package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// stalledPageBytes fills the window of a Brotli or Zstandard encoder, so that all of its memory is in use.
const stalledPageBytes = 300 << 10

// stalledPage is what a backend sends of a page before it stalls.
var stalledPage = sync.OnceValue(func() []byte { return listing(rand.New(rand.NewPCG(0, 0)), stalledPageBytes) })

// overloadBackend is every backend and authorizer of the tenant that overloads the proxy, over HTTP/1.1 and HTTP/2.
// It never ends a request, except at /healthy. GET /requests returns how many it has got.
func overloadBackend() {
	debug.SetGCPercent(100)
	var requests atomic.Int64
	chunk := body(frameBytes)
	routes := http.NewServeMux()
	routes.HandleFunc("/requests", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, requests.Load()) })
	handle := func(pattern string, handler http.HandlerFunc) {
		routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			handler(w, r)
		})
	}
	handle("/", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	handle("/{backend}/upload", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	handle("/{backend}/download", func(w http.ResponseWriter, _ *http.Request) {
		for _, err := w.Write(chunk); err == nil; _, err = w.Write(chunk) {
		}
	})
	handle("/{backend}/healthy", func(w http.ResponseWriter, _ *http.Request) { w.Write(expected()) })
	handle("/{backend}/compressed", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.Write(stalledPage())
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	server := http.Server{Handler: routes, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	config := net.ListenConfig{KeepAlive: -1, Control: likeEthernet}
	config.SetMultipathTCP(false) // which lacks some socket options
	check(server.Serve(must(config.Listen(context.Background(), "tcp", *address))))
}
