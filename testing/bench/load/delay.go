package main

import (
	"bytes"
	"net"
	"runtime"
	"time"

	"golang.org/x/net/ipv4"
)

// delayLine runs actions in order, each -round-trip after it was added.
//
// A transfer's whole round trip is put into the direction that carries its acknowledgements and window updates. The
// sender cannot tell the difference, and the data needs no extra copy. It also works in kernels without netem.
type delayLine chan delayed

type delayed struct {
	due    time.Time
	action func()
}

func newDelayLine() delayLine {
	line := make(delayLine, 1<<16)
	go func() {
		for next := range line {
			time.Sleep(time.Until(next.due))
			next.action()
		}
	}()
	return line
}

func (line delayLine) add(action func()) { line <- delayed{time.Now().Add(*roundTrip), action} }

// lateReader is a TCP connection whose incoming bytes are delayed. TCP's own acknowledgements are not.
type lateReader struct {
	net.Conn
	arrived net.Conn
}

func delayReads(connection net.Conn) net.Conn {
	arrived, arriving := net.Pipe()
	go func() {
		line, buffer := newDelayLine(), make([]byte, 64<<10)
		for {
			size, err := connection.Read(buffer)
			if err != nil {
				line.add(func() { arriving.Close() })
				return
			}
			data := bytes.Clone(buffer[:size])
			line.add(func() { arriving.Write(data) })
		}
	}()
	return lateReader{connection, arrived}
}

func (c lateReader) Read(buffer []byte) (int, error) { return c.arrived.Read(buffer) }

// lateWriter is a UDP socket whose outgoing datagrams are delayed. quic-go sends them all with WriteMsgUDP.
type lateWriter struct {
	*net.UDPConn
	line    delayLine
	batches *ipv4.PacketConn
}

func delayWrites(socket *net.UDPConn) lateWriter {
	return lateWriter{socket, newDelayLine(), ipv4.NewPacketConn(socket)}
}

// ReadBatch first lets the connection's goroutine run. On one core quic-go would otherwise read a whole burst, and
// drop what exceeds its queue of 256 packets.
func (c lateWriter) ReadBatch(messages []ipv4.Message, flags int) (int, error) {
	runtime.Gosched()
	return c.batches.ReadBatch(messages, flags)
}

func (c lateWriter) WriteMsgUDP(data, control []byte, to *net.UDPAddr) (int, int, error) {
	data, control = bytes.Clone(data), bytes.Clone(control)
	c.line.add(func() { c.UDPConn.WriteMsgUDP(data, control, to) })
	return len(data), len(control), nil
}
