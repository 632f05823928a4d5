package main

import (
	"bufio"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"sync"
)

// frames are one short binary message as sent by a client, with a zero mask, and by a server (RFC 6455 §5.2).
var frames = sync.OnceValues(func() (sent, echoed []byte) {
	size := byte(len(expected()))
	return append([]byte{0x82, 0x80 | size, 0, 0, 0, 0}, expected()...), append([]byte{0x82, size}, expected()...)
})

const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n"

// websocketClient sends a message and awaits its echo.
type websocketClient struct{ http1Client }

func (c *websocketClient) ask(r *request) (head, error) {
	if c.connection == nil {
		key := base64.StdEncoding.EncodeToString(body(16))
		h, err := c.exchange(r.host, render(r.host, r.path, upgrade+"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "+key))
		if err != nil || h.status != 101 {
			c.close()
			return h, fmt.Errorf("no upgrade: status %d, %v", h.status, err)
		}
	}
	sent, echoed := frames()
	if _, err := c.connection.Write(sent); err != nil {
		return head{}, err
	}
	return head{}, compare(c.reader, echoed)
}

func echoMessages(reader *bufio.Reader, writer io.Writer, key string) {
	proof := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	_, err := fmt.Fprintf(writer, "HTTP/1.1 101 Switching Protocols\r\n%sSec-WebSocket-Accept: %s\r\n\r\n",
		upgrade, base64.StdEncoding.EncodeToString(proof[:]))
	sent, echoed := frames()
	for err == nil && compare(reader, sent) == nil {
		_, err = writer.Write(echoed)
	}
}
