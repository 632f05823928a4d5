package main

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// The clients write frames themselves. net/http takes more CPU per request than the proxy, and too much memory for
// 200,000 streams.

const (
	// The initial values of RFC 9113, section 6.5.2.
	frameBytes    = 16 << 10
	initialWindow = 65535
	tableBytes    = 4096
	// receiveWindow is small, so that a slow reader is slow from the start.
	receiveWindow = 16 << 10
	// batchBytes is about the most that is written at once.
	batchBytes = 128 << 10
	// streamTick is how often a connection looks for streams that have something to do.
	streamTick = 100 * time.Millisecond
)

// http2Client has up to -streams requests open, also while some are on connections that got a GOAWAY.
type http2Client struct{ open atomic.Int64 }

// slot makes one request after another.
type slot struct {
	// id is 0 during the pause between two requests.
	id uint32
	// due is the end of the pause, or the time of the request's next step.
	due            time.Time
	window, unsent int
	hasResponse    bool
	// isSending means that the request's body has not ended.
	isSending bool
}

type http2Connection struct {
	sync.Mutex
	client *http2Client
	socket net.Conn
	// frames writes to output.
	frames *http2.Framer
	output bytes.Buffer
	wake   chan struct{}
	slots  []slot
	byID   map[uint32]*slot
	nextID uint32
	// maxStreams is 0 until the server's SETTINGS arrive.
	maxStreams           int
	window, streamWindow int
	isDraining, isClosed bool
	// retire announces that the connection takes no more requests.
	retire func()
}

// headerBlock does not use the dynamic table, so all requests can share it.
var headerBlock = sync.OnceValue(func() []byte {
	return encodeFields(":method", method(), ":scheme", "http", ":authority", noisyHost, ":path", *prefix, "cookie", plainCookie())
})

func encodeFields(namesAndValues ...string) []byte {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := 0; i < len(namesAndValues); i += 2 {
		check(encoder.WriteField(hpack.HeaderField{Name: namesAndValues[i], Value: namesAndValues[i+1], Sensitive: true}))
	}
	return block.Bytes()
}

// startHTTP2 writes the connection preface.
func startHTTP2(output *bytes.Buffer) *http2.Framer {
	output.WriteString(http2.ClientPreface)
	frames := http2.NewFramer(output, nil)
	check(frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: receiveWindow}))
	check(frames.WriteWindowUpdate(0, math.MaxInt32-initialWindow))
	return frames
}

// neverEndHTTP2Head occupies a whole connection, because no other frame may interrupt a header block.
func neverEndHTTP2Head(socket net.Conn) {
	defer socket.Close()
	var first, next bytes.Buffer
	check(startHTTP2(&first).WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headerBlock(), EndStream: true}))
	check(http2.NewFramer(&next, nil).WriteContinuation(1, false, encodeFields("cookie", "X")))
	beginRequest()
	go writeSlowly(socket, first.Bytes(), next.Bytes())
	io.Copy(io.Discard, socket)
	endRequest("closed")
}

// use returns when the connection takes no more requests. Its open ones go on.
func (client *http2Client) use(socket net.Conn) {
	retired := make(chan struct{})
	c := &http2Connection{
		client: client, socket: socket, wake: make(chan struct{}, 1), slots: make([]slot, *streams), byID: map[uint32]*slot{},
		nextID: 1, window: initialWindow, streamWindow: initialWindow, retire: sync.OnceFunc(func() { close(retired) }),
	}
	c.frames = startHTTP2(&c.output)
	go c.write()
	go c.read()
	<-retired
}

func (c *http2Connection) write() {
	defer c.socket.Close()
	var batch []byte
	for ticks := time.Tick(streamTick); ; {
		c.Lock()
		if c.isClosed || c.isDraining && len(c.byID) == 0 {
			c.Unlock()
			return
		}
		now := time.Now()
		for i := 0; i < len(c.slots) && c.output.Len() < batchBytes; i++ {
			c.advance(&c.slots[i], now)
		}
		batch = append(batch[:0], c.output.Bytes()...)
		c.output.Reset()
		c.Unlock()
		if len(batch) > 0 {
			if _, err := c.socket.Write(batch); err != nil {
				return
			}
			continue
		}
		select {
		case <-ticks:
		case <-c.wake:
		}
	}
}

// advance writes the slot's next frames, if any are due.
func (c *http2Connection) advance(s *slot, now time.Time) {
	switch {
	case s.id != 0 && s.unsent > 0:
		c.sendBody(s)
	case now.Before(s.due):
	case s.id == 0:
		c.begin(s, now)
	case *behaviour == leaves:
		check(c.frames.WriteRSTStream(s.id, http2.ErrCodeCancel))
		c.end(s, "left")
	case *behaviour == writesSlowly:
		s.unsent, s.due = 1, now.Add(slowInterval)
	case *behaviour == readsSlowly && s.hasResponse:
		check(c.frames.WriteWindowUpdate(s.id, slowReadBytes))
		s.due = now.Add(slowInterval)
	}
}

func (c *http2Connection) begin(s *slot, now time.Time) {
	if c.isDraining || len(c.byID) >= c.maxStreams || c.client.open.Load() >= int64(*streams) {
		return
	}
	*s = slot{id: c.nextID, due: now.Add(slowInterval), window: c.streamWindow, unsent: *upload, isSending: *upload > 0}
	if *behaviour == leaves {
		s.due = now.Add(leaveAfter)
	}
	c.nextID += 2
	c.byID[s.id] = s
	c.client.open.Add(1)
	beginRequest()
	block := headerBlock()
	size := min(len(block), frameBytes)
	check(c.frames.WriteHeaders(http2.HeadersFrameParam{
		StreamID: s.id, BlockFragment: block[:size], EndStream: !s.isSending, EndHeaders: size == len(block),
	}))
	for block = block[size:]; len(block) > 0; block = block[size:] {
		size = min(len(block), frameBytes)
		check(c.frames.WriteContinuation(s.id, size == len(block), block[:size]))
	}
}

func (c *http2Connection) sendBody(s *slot) {
	size := min(s.unsent, s.window, c.window, frameBytes)
	if size <= 0 {
		return
	}
	s.unsent -= size
	s.window -= size
	c.window -= size
	s.isSending = s.unsent > 0 || *behaviour == writesSlowly
	check(c.frames.WriteData(s.id, !s.isSending, noisyBody()[:size]))
}

// end frees the slot. The outcome counts only for a request without a response.
func (c *http2Connection) end(s *slot, outcome string) {
	if !s.hasResponse {
		endRequest(outcome)
	}
	delete(c.byID, s.id)
	c.client.open.Add(-1)
	*s = slot{due: time.Now().Add(retryPause())}
}

// abort ends a request that the server has given up.
func (c *http2Connection) abort(s *slot, outcome string) {
	if s.hasResponse {
		count("cut short")
	}
	c.end(s, outcome)
}

func (c *http2Connection) read() {
	frames := http2.NewFramer(nil, bufio.NewReaderSize(c.socket, frameBytes))
	frames.ReadMetaHeaders = hpack.NewDecoder(tableBytes, nil)
	for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
		c.Lock()
		c.handle(frame)
		c.Unlock()
	}
	c.socket.Close()
	c.Lock()
	defer c.Unlock()
	c.isClosed = true
	if c.nextID == 1 {
		count("closed unused")
	}
	for _, s := range c.byID {
		c.abort(s, "closed")
	}
	c.retire()
}

func (c *http2Connection) handle(frame http2.Frame) {
	if s := c.byID[frame.Header().StreamID]; s != nil {
		c.handleOnStream(s, frame)
		return
	}
	switch frame := frame.(type) {
	case *http2.SettingsFrame:
		if !frame.IsAck() {
			c.applySettings(frame)
		}
	case *http2.PingFrame:
		if !frame.IsAck() {
			check(c.frames.WritePing(true, frame.Data))
		}
	case *http2.WindowUpdateFrame:
		if frame.StreamID == 0 {
			c.window += int(frame.Increment)
			c.wakeWriter()
		}
	case *http2.GoAwayFrame:
		count("GOAWAY " + frame.ErrCode.String())
		c.isDraining = true
		for id, s := range c.byID {
			if id > frame.LastStreamID {
				c.abort(s, "unprocessed")
			}
		}
		c.retire()
	}
}

func (c *http2Connection) handleOnStream(s *slot, frame http2.Frame) {
	hasEnded := false
	switch frame := frame.(type) {
	case *http2.MetaHeadersFrame:
		if !s.hasResponse {
			endRequest(frame.PseudoValue("status"))
		}
		s.hasResponse, hasEnded = true, frame.StreamEnded()
	case *http2.DataFrame:
		hasEnded = frame.StreamEnded()
	case *http2.WindowUpdateFrame:
		s.window += int(frame.Increment)
		c.wakeWriter()
	case *http2.RSTStreamFrame:
		c.abort(s, frame.ErrCode.String())
	}
	if !hasEnded {
		return
	}
	if s.isSending {
		check(c.frames.WriteRSTStream(s.id, http2.ErrCodeCancel))
	}
	c.end(s, "")
}

func (c *http2Connection) applySettings(frame *http2.SettingsFrame) {
	if limit, isSet := frame.Value(http2.SettingMaxConcurrentStreams); isSet {
		c.maxStreams = int(limit)
	} else if c.maxStreams == 0 {
		c.maxStreams = *streams
	}
	if window, isSet := frame.Value(http2.SettingInitialWindowSize); isSet {
		for _, s := range c.byID {
			s.window += int(window) - c.streamWindow
		}
		c.streamWindow = int(window)
	}
	check(c.frames.WriteSettingsAck())
	c.wakeWriter()
}

func (c *http2Connection) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}
