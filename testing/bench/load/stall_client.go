package main

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"net/http"
	"strconv"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const upgradeFields = "Connection: Upgrade\r\nUpgrade: websocket\r\n"

// stalledClient makes one request on a connection of its own, and reads no more than the head of the response.
type stalledClient struct {
	net.Conn
	// frames is nil with HTTP/1.
	frames *http2.Framer
}

// startStalledRequest connects as -protocol and -tls say, and sends the head of a request.
func startStalledRequest(path string) *stalledClient {
	if *protocol == "http2" {
		client := &stalledClient{Conn: dialStalled("h2")}
		client.sendHTTP2Head(path)
		return client
	}

	client := &stalledClient{Conn: dialStalled("http/1.1")}
	fields := acceptEncoding()
	verb := method()
	if *protocol == "websocket" {
		verb, fields = http.MethodGet, upgradeFields
	} else if *upload > 0 {
		fields += fmt.Sprintf("Content-Length: %d\r\n", *upload)
	}
	must(fmt.Fprintf(client, "%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", verb, path, noisyHost, fields))
	return client
}

func dialStalled(alpn string) net.Conn {
	if !*secure {
		return must(noisyDialer().Dial("tcp", *address))
	}
	return must(tls.DialWithDialer(noisyDialer(), "tcp", stalledTLSPort, settings(noisyHost, alpn)))
}

// sendHTTP2Head grants the largest windows, so that only TCP holds the response back.
func (client *stalledClient) sendHTTP2Head(path string) {
	client.frames = http2.NewFramer(client, client)
	client.frames.ReadMetaHeaders = hpack.NewDecoder(tableBytes, nil)
	must(client.Write([]byte(http2.ClientPreface)))
	check(client.frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: math.MaxInt32}))
	check(client.frames.WriteWindowUpdate(0, math.MaxInt32-initialWindow))

	scheme := "http"
	if *secure {
		scheme = "https"
	}
	block := encodeFields(":method", method(), ":scheme", scheme, ":authority", noisyHost, ":path", path)
	head := http2.HeadersFrameParam{StreamID: 1, BlockFragment: block, EndStream: *upload == 0, EndHeaders: true}
	check(client.frames.WriteHeaders(head))
}

func (client *stalledClient) readStatus() (int, error) {
	if client.frames != nil {
		return client.readHTTP2Status()
	}

	response, err := http.ReadResponse(bufio.NewReaderSize(client, slowReadBytes), nil)
	if err != nil {
		return 0, err
	}
	if isCompressed(response) {
		compressedResponses.Add(1)
	}
	return response.StatusCode, nil
}

func (client *stalledClient) readHTTP2Status() (int, error) {
	for {
		frame, err := client.frames.ReadFrame()
		if err != nil {
			return 0, err
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				check(client.frames.WriteSettingsAck())
			}
		case *http2.MetaHeadersFrame:
			return strconv.Atoi(frame.PseudoValue("status"))
		}
	}
}

// sendBody sends until the connection fails. With HTTP/2 it sends -upload bytes, which must fit the stream's window.
func (client *stalledClient) sendBody() {
	if client.frames == nil {
		sendChunks(func(chunk []byte) error {
			_, err := client.Write(chunk)
			return err
		})
		return
	}

	for range *upload / frameBytes {
		if client.frames.WriteData(1, false, stalledChunk()) != nil {
			return
		}
		sentChunks.Add(1)
	}
}
