package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"strconv"
)

// head holds the relevant parts of a request or response head.
type head struct {
	status, length, version int
	// size counts the head's own bytes.
	size         int
	allowsOrigin bool
	websocketKey string
	chunked      bool
	encoding     string
	// slow means that the response is from the slow endpoint.
	slow bool
}

// readHead replaces net/http, which takes more CPU per request than the proxies under test.
func readHead(reader *bufio.Reader) (h head, err error) {
	for {
		line, err := reader.ReadSlice('\n')
		h.size += len(line)
		if err != nil || len(line) <= 2 {
			return h, err
		}
		name, value, _ := bytes.Cut(line[:len(line)-2], []byte(" "))
		is := func(known string) bool { return len(name) == len(known) && bytes.EqualFold(name, []byte(known)) }
		switch {
		case is("HTTP/1.1"):
			h.status, err = strconv.Atoi(string(value[:min(3, len(value))]))
		case is("content-length:"):
			h.length, err = strconv.Atoi(string(value))
		case is("x-version:"):
			h.version, err = strconv.Atoi(string(value))
		case is("access-control-allow-origin:"):
			h.allowsOrigin = true
		case is("transfer-encoding:"):
			h.chunked = true
		case is("content-encoding:"):
			h.encoding = string(value)
		case is("x-slow:"):
			h.slow = true
		case is("sec-websocket-key:"):
			h.websocketKey = string(value)
		}
		if err != nil {
			return h, err
		}
	}
}

// compare reads as many bytes as are expected and checks that they match.
func compare(reader *bufio.Reader, wanted []byte) error {
	for len(wanted) > 0 {
		part, err := reader.Peek(min(len(wanted), reader.Size()))
		if err != nil {
			return err
		}
		if !bytes.HasPrefix(wanted, part) {
			return fmt.Errorf("another body: %.60q", part)
		}
		wanted = wanted[must(reader.Discard(len(part))):]
	}
	return nil
}

type http1Client struct {
	connection net.Conn
	reader     *bufio.Reader
}

func (c *http1Client) ask(r *request) (head, error) {
	h, err := c.exchange(r.host, r.wire)
	if err == nil && (h.status != 200 || h.length != *download || h.allowsOrigin != r.crossOrigin) {
		err = fmt.Errorf("%s%s is answered with %+v", r.host, r.path, h)
	}
	if err == nil {
		err = compare(c.reader, expected())
	}
	if err == nil && c.reader.Buffered() > 0 {
		err = errors.New("bytes follow the answer")
	}
	if err != nil || *reconnect {
		c.close()
	}
	return h, err
}

func (c *http1Client) exchange(host string, wire []byte) (head, error) {
	if c.connection == nil {
		connection, err := dial(host, "http/1.1")
		if err != nil {
			return head{}, err
		}
		if c.reader == nil {
			c.reader = bufio.NewReaderSize(nil, min(*download+1024, 64<<10))
		}
		c.connection = connection
		c.reader.Reset(connection)
	}
	if _, err := c.connection.Write(wire); err != nil {
		return head{}, err
	}
	return readHead(c.reader)
}

func (c *http1Client) close() {
	if c.connection != nil {
		c.connection.Close()
		c.connection = nil
	}
}
