package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"
)

// deadline is the same for all connections, so that reconnecting to a stalled server does not prolong a run.
var deadline = sync.OnceValue(func() time.Time { return time.Now().Add(*duration + *patience) })

type request struct {
	host, path string
	// wire is the complete request in HTTP/1.1.
	wire []byte
	// crossOrigin means that the response must allow the origin.
	crossOrigin bool
}

// client is one connection, opened on demand. Any response but the expected one is an error.
type client interface {
	ask(*request) (head, error)
	close()
}

func newClient() client {
	switch {
	case *encoding != "":
		return newCompressedClient()
	case *protocol == "http1":
		return &http1Client{}
	case *protocol == "websocket":
		return &websocketClient{}
	default:
		return newStreamClient()
	}
}

// body returns the content of every body of this size.
func body(size int) []byte {
	const line = "hello world\n"
	return bytes.Repeat([]byte(line), size/len(line)+1)[:size]
}

var expected = sync.OnceValue(func() []byte { return body(*download) })

var requests = sync.OnceValue(func() (all []request) {
	for line := range strings.Lines(string(must(os.ReadFile(*requestFile)))) {
		host, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		path, field, _ := strings.Cut(rest, " ")
		all = append(all, request{host, path, render(host, path, field), strings.HasPrefix(field, "Origin:")})
	}
	return all
})

// commonFields are those of -headers, each as "Name: value".
var commonFields = sync.OnceValue(func() []string {
	if *headerFile == "" {
		return nil
	}
	return strings.FieldsFunc(string(must(os.ReadFile(*headerFile))), func(r rune) bool { return r == '\n' })
})

func (r *request) url() string {
	if *secure {
		return "https://" + r.host + r.path
	}
	return "http://" + r.host + r.path
}

func anyRequest() *request {
	all := requests()
	return &all[rand.IntN(len(all))]
}

func render(host, path, field string) []byte {
	method, fields := "GET", ""
	if *upload > 0 {
		method, fields = "POST", fmt.Sprintf("Content-Length: %d\r\n", *upload)
	}
	for _, common := range commonFields() {
		fields += common + "\r\n"
	}
	if field != "" {
		fields += field + "\r\n"
	}
	if *reconnect {
		fields += "Connection: close\r\n"
	}
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n%s", method, path, host, fields, body(*upload))
}
