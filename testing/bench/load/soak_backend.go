package main

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"

	"golang.org/x/net/websocket"
)

// soakBackend serves HTTP/1.1, gRPC and WebSockets at -endpoints consecutive addresses, and echoes datagrams at the first.
func soakBackend() {
	pages() // before the first request
	routes := http.NewServeMux()
	routes.HandleFunc("/", servePage)
	routes.HandleFunc("/events", serveEvents)
	routes.HandleFunc("/flaky", serveSecondAttempt)
	routes.HandleFunc("/soak.Echo/Say", echoCall)
	routes.Handle("/websocket", websocket.Handler(func(socket *websocket.Conn) { io.Copy(socket, socket) }))
	server := &http.Server{Handler: routes, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go echoDatagrams(must(net.ListenPacket("udp", *address)))
	first := netip.MustParseAddrPort(*address)
	for ip, left := first.Addr().Next(), *endpoints-1; left > 0; ip, left = ip.Next(), left-1 {
		go server.Serve(must(net.Listen("tcp", netip.AddrPortFrom(ip, first.Port()).String())))
	}
	// Last, because it is the sign that the backend is ready.
	check(server.Serve(must(net.Listen("tcp", *address))))
}

// servePage responds with the page of the request's number. An upload must be that page too.
func servePage(w http.ResponseWriter, r *http.Request) {
	number, err := strconv.ParseUint(r.Header.Get("X-Number"), 10, 64)
	page := appendPage(nil, number)
	uploaded, _ := io.ReadAll(r.Body) // a partial one differs
	if err != nil || r.Method == http.MethodPost && !bytes.Equal(uploaded, page) {
		http.Error(w, "the request was altered", http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "text/html")
	w.Header().Set("X-Endpoint", r.Context().Value(http.LocalAddrContextKey).(net.Addr).String())
	w.Write(page)
}

// attempted holds the numbers of the requests that have failed once.
var attempted sync.Map

func serveSecondAttempt(w http.ResponseWriter, r *http.Request) {
	number := r.Header.Get("X-Number")
	if _, isRetry := attempted.LoadAndDelete(number); isRetry {
		servePage(w, r)
		return
	}
	attempted.Store(number, true)
	io.Copy(io.Discard, r.Body)
	http.Error(w, "the first attempt fails", http.StatusServiceUnavailable)
}

func echoCall(w http.ResponseWriter, r *http.Request) {
	message, _ := io.ReadAll(r.Body) // the client notices a partial one
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status")
	w.Write(message)
	w.Header().Set("Grpc-Status", "0")
}

func echoDatagrams(socket net.PacketConn) {
	buffer := make([]byte, 64<<10)
	for {
		size, client, err := socket.ReadFrom(buffer)
		check(err)
		socket.WriteTo(buffer[:size], client)
	}
}
