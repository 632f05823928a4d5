package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

// serveNoisyBackends serves HTTP on -endpoints addresses from 127.0.0.1. On 127.0.1.1 it accepts and never reads.
func serveNoisyBackends() {
	handle := func(path string, handler http.HandlerFunc) {
		http.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			count("backend " + path)
			handler(w, r)
		})
	}
	keys := largestKeySet()
	handle("/", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) })
	handle("/health", func(http.ResponseWriter, *http.Request) {})
	handle("/unavailable/", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) })
	handle("/keys/", func(w http.ResponseWriter, _ *http.Request) { w.Write(keys) })
	handle("/endless/", endlessPage)
	handle("/envoy.service.ext_proc.v3.ExternalProcessor/", stalledProcessor)

	port := must(net.ResolveTCPAddr("tcp", *address)).Port
	go accept(fmt.Sprint("127.0.1.1:", port), func(net.Conn) {
		count("stalled connection")
		select {}
	})
	server := http.Server{Addr: *address, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	for host := 2; host <= *endpoints; host++ {
		go server.Serve(must(net.Listen("tcp", fmt.Sprintf("127.0.0.%d:%d", host, port))))
	}
	check(server.ListenAndServe())
}

// largestKeySet has 100 RSA keys of 3,072 bits, and certificates that bring it to nearly 1 MiB.
func largestKeySet() []byte {
	modulus, certificate := strings.Repeat("z", 512), strings.Repeat("A", 9800)
	keys := make([]string, 100)
	for i := range keys {
		keys[i] = fmt.Sprintf(`{"kty":"RSA","kid":"%d","e":"AQAB","n":"%s","x5c":["%s"]}`, i, modulus, certificate)
	}
	return fmt.Appendf(nil, `{"keys":[%s]}`, strings.Join(keys, ","))
}

func endlessPage(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html")
	for number := 0; ; number++ {
		if _, err := w.Write(pages()[number%pageCount]); err != nil {
			return
		}
	}
}

// stalledProcessor lets the request's headers pass, so that the proxy buffers the body, and then stalls.
func stalledProcessor(w http.ResponseWriter, r *http.Request) {
	const emptyHeadersResponse = "\x00\x00\x00\x00\x02\x0a\x00"
	r.Body.Read(make([]byte, 1))
	w.Header().Set("Content-Type", "application/grpc")
	io.WriteString(w, emptyHeadersResponse)
	w.(http.Flusher).Flush()
	<-r.Context().Done()
}
