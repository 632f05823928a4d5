// Command load is the client of `cargo xtask bench`, which checks every response, and the backend where nginx
// cannot be used.
//
//	load ask FLAGS       sends requests in a closed loop or at a fixed -rate; with -file, while a route changes
//	load follow FLAGS    changes a route and measures when responses reflect it
//	load hold FLAGS      keeps connections idle until standard input ends
//	load transfer FLAGS  times one upload or download at a -round-trip time
//	load serve FLAGS     serves uploads and WebSockets, HTML pages (-encoding) or uneven -endpoints
//	load noisy FLAGS     is a noisy tenant: its backends, and clients that accept any response
//	load overload FLAGS  is the clients of a tenant that overloads the proxy, until standard input ends
//	load overload-backend  is that tenant's backends
//	load quiet FLAGS     is the tenant beside it, and probes -admin
//	load stall FLAGS     is slow readers and their backend, which stalls and then resumes
//	load edge FLAGS      sends uneven traffic to a thousand TLS hosts, with open streams
//	load edge-backend    is their endpoints
//	load downloads FLAGS  downloads as fast as it can, until standard input ends
//	load handshakes FLAGS  opens many TLS connections at once
//	load ping FLAGS      times requests on one connection, until standard input ends
//	load link FLAGS      is a slow, distant or lossy link to a -client-namespace
//	load distant-backend  serves the pages that a browser loads over it
//	load soak FLAGS      sends the mixed traffic of a -plan until standard input ends, for `cargo xtask soak`
//	load soak-backend    serves that traffic
//
// The results are printed as JSON.
package main

import (
	"flag"
	"log"
	"os"
	"runtime/debug"
	"time"
)

var (
	address     = flag.String("address", "", "where the server is")
	protocol    = flag.String("protocol", "http1", "http1, http2, http3, grpc or websocket")
	secure      = flag.Bool("tls", false, "speak TLS 1.3 with X25519 and AES-128-GCM")
	reconnect   = flag.Bool("reconnect", false, "make a connection for each request")
	resume      = flag.Bool("resume", false, "resume the TLS session on every connection but the first")
	requestFile = flag.String("requests", "", "file with a request a line: host, path, and perhaps a field")
	headerFile  = flag.String("headers", "", "file with a field a line, which every request has")
	encoding    = flag.String("encoding", "", "gzip, br or zstd: responses are HTML pages, which the proxy compresses")
	endpoints   = flag.Int("endpoints", 1, "how many endpoints to serve; of several, one is ten times slower")
	roundTrip   = flag.Duration("round-trip", 0, "delay to add to an HTTP/2 or HTTP/3 connection, or to a link")
	upload      = flag.Int("upload", 0, "bytes to POST")
	download    = flag.Int("download", 12, "bytes that an answer has")
	connections = flag.Int("connections", 64, "how many connections there are")
	streams     = flag.Int("streams", 1, "requests at a time on each, with HTTP/2 and HTTP/3")
	duration    = flag.Duration("duration", time.Second, "for how long to ask")
	rate        = flag.Float64("rate", 0, "requests a second, regardless of responses")
	routeFile   = flag.String("file", "", "the file of manifests that changes")
	template    = flag.String("template", "", "what is written there, with a rising number for @VERSION@")
	patience    = flag.Duration("patience", time.Minute, "how long after the end of a run a response may still arrive")
	announce    = flag.Bool("announce", false, "print a line when the measurement starts")
	await       = flag.Bool("await", false, "after connecting, start the measurement only at a line of standard input")
	planFile    = flag.String("plan", "", "file with the probes of a soak test, in JSON")
	prefix      = flag.String("prefix", "", "a noisy client's path, before its number if it has one")
	cookie      = flag.Int("cookie", 1, "bytes of a noisy client's cookie")
	pause       = flag.Bool("pause", false, "a noisy client never sends the last byte of its upload")
	unread      = flag.Bool("unread", false, "a noisy client never reads its response's body")
	behaviour   = flag.String("behaviour", waits, "of overloading clients: wait, idle, leave, read-slowly, write-slowly or unfinished-head")
	source      = flag.String("source", "", "the IP address of overloading clients")
	admin       = flag.String("admin", "", "where the proxy's admin endpoint is")
	cgroup      = flag.String("cgroup", "", "the folder of the proxy's cgroup")

	backendStreams = flag.Int("backend-streams", 100, "requests at a time on each HTTP/2 connection of a stalled backend")
)

// The flags of link and distant-backend.
var (
	clientNamespace = flag.String("client-namespace", "", "the file of the network namespace at the link's other end")
	megabits        = flag.Float64("megabits", 100, "the link's rate in each direction, in Mbit/s")
	queueBytes      = flag.Int("queue", 1_000_000, "bytes that the link queues in each direction")
	loss            = flag.Float64("loss", 0, "the share of packets that the link loses in each direction, from 0 to 1")
	seed            = flag.Uint64("seed", 1, "decides which packets the link loses")
	congestion      = flag.String("congestion", "", "the backend's TCP congestion control on the link, if not the kernel's")
)

func main() {
	log.SetFlags(0)
	// Garbage collection pauses would appear as proxy latency.
	debug.SetGCPercent(800)
	commands := map[string]func(){
		"ask": ask, "follow": follow, "hold": hold, "transfer": transfer, "serve": serve, "noisy": noisy,
		"overload": overload, "overload-backend": overloadBackend, "quiet": quiet, "soak": soak, "soak-backend": soakBackend,
		"stall": stall, "edge": edge, "edge-backend": edgeBackend,
		"downloads": downloads, "handshakes": handshakeBurst, "ping": ping,
		"link": link, "distant-backend": distantBackend,
	}
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: load ask|follow|hold|transfer|serve|noisy|overload|overload-backend|quiet|stall|edge|edge-backend|downloads|handshakes|ping|link|distant-backend|soak|soak-backend FLAGS")
	}
	check(flag.CommandLine.Parse(os.Args[2:]))
	commands[os.Args[1]]()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
