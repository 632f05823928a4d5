package main

import (
	"io"
	"net"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// watchedSocket tells whether a request met a connection that the server had closed already, or whether the server received
// the request and then closed. net/http reports both as the same EOF. Only in the second case does TCP acknowledge the request.
type watchedSocket struct {
	net.Conn
	// acknowledgedAtEOF is 0 until a read has met the server's FIN.
	acknowledgedAtEOF atomic.Uint64
}

func (s *watchedSocket) Read(buffer []byte) (int, error) {
	size, err := s.Conn.Read(buffer)
	if err == io.EOF {
		s.acknowledgedAtEOF.Store(s.acknowledged())
	}
	return size, err
}

// acknowledged is the number of bytes that the server's kernel has acknowledged, or 0 if the socket is closed.
func (s *watchedSocket) acknowledged() (bytes uint64) {
	socket := must(s.Conn.(*net.TCPConn).SyscallConn())
	// Control fails only for a closed socket.
	_ = socket.Control(func(descriptor uintptr) {
		bytes = must(unix.GetsockoptTCPInfo(int(descriptor), unix.IPPROTO_TCP, unix.TCP_INFO)).Bytes_acked
	})
	return bytes
}

// wasClosedAfter reports whether the server closed the connection when it had received exactly this many bytes.
func (s *watchedSocket) wasClosedAfter(acknowledged uint64) bool {
	return acknowledged > 0 && s.acknowledgedAtEOF.Load() == acknowledged
}
