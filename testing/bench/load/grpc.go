package main

import (
	"bufio"
	"bytes"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// calls is a server connection that echoes unary calls. It works on raw frames, because a full gRPC server would be
// slower than the proxies in front of it. Its responses are too small to fill a window, so it has no flow control.
// Write errors surface when the buffer is flushed.
type calls struct {
	framer   *http2.Framer
	encoder  *hpack.Encoder
	block    bytes.Buffer
	messages map[uint32][]byte
	received uint32
}

func echoCalls(connection net.Conn) {
	reader, writer := bufio.NewReaderSize(connection, 64<<10), bufio.NewWriterSize(connection, 64<<10)
	if compare(reader, []byte(http2.ClientPreface)) != nil {
		return
	}
	c := &calls{framer: http2.NewFramer(writer, reader), messages: map[uint32][]byte{}}
	c.encoder = hpack.NewEncoder(&c.block)
	c.framer.WriteSettings()
	for reader.Buffered() > 0 || writer.Flush() == nil {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			return
		}
		c.take(frame)
	}
}

func (c *calls) take(frame http2.Frame) {
	switch frame := frame.(type) {
	case *http2.SettingsFrame:
		if size, said := frame.Value(http2.SettingHeaderTableSize); said {
			c.encoder.SetMaxDynamicTableSizeLimit(size)
		}
		if !frame.IsAck() {
			c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		c.framer.WritePing(true, frame.Data)
	case *http2.RSTStreamFrame:
		delete(c.messages, frame.StreamID)
	case *http2.DataFrame:
		stream := frame.StreamID
		c.messages[stream] = append(c.messages[stream], frame.Data()...)
		if c.received += frame.Length; c.received > 16<<10 {
			c.framer.WriteWindowUpdate(0, c.received)
			c.received = 0
		}
		if frame.StreamEnded() {
			c.fields(stream, false, ":status", "200", "content-type", "application/grpc")
			c.framer.WriteData(stream, false, c.messages[stream])
			c.fields(stream, true, "grpc-status", "0")
			delete(c.messages, stream)
		}
	}
}

func (c *calls) fields(stream uint32, last bool, pairs ...string) {
	c.block.Reset()
	for ; len(pairs) > 0; pairs = pairs[2:] {
		c.encoder.WriteField(hpack.HeaderField{Name: pairs[0], Value: pairs[1]})
	}
	c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: last})
}
