package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"golang.org/x/net/http2"
)

// streamClient is one HTTP/2 or HTTP/3 connection. It never reconnects, so a server that closes it is noticed.
type streamClient struct {
	connection http.RoundTripper
	end        func() error
}

func newStreamClient() *streamClient {
	host := anyRequest().host
	if *protocol == "http3" {
		connection := must(dialQUIC(host))
		end := func() error { return connection.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") }
		return &streamClient{(&http3.Transport{}).NewClientConn(connection), end}
	}
	// With Go 1.27, NewClientConn panics on a Transport that is not linked to one of net/http.
	transport := must(http2.ConfigureTransports(&http.Transport{}))
	transport.AllowHTTP = true
	connection := must(transport.NewClientConn(must(dial(host, "h2"))))
	return &streamClient{connection, connection.Close}
}

func (c *streamClient) ask(r *request) (head, error) {
	url := r.url()
	asked, wanted, grpcStatus := must(http.NewRequest(http.MethodGet, url, nil)), expected(), ""
	for _, field := range commonFields() {
		name, value, _ := strings.Cut(field, ": ")
		asked.Header.Set(name, value)
	}
	if *protocol == "grpc" {
		wanted, grpcStatus = grpcMessage(wanted), "0"
		asked = must(http.NewRequest(http.MethodPost, url, bytes.NewReader(wanted)))
		asked.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	}
	answer, err := c.connection.RoundTrip(asked)
	if err != nil {
		return head{}, err
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != 200 || !bytes.Equal(got, wanted) || answer.Trailer.Get("Grpc-Status") != grpcStatus) {
		err = fmt.Errorf("%s %v %.60q %v", answer.Status, answer.Header, got, answer.Trailer)
	}
	return head{length: len(got)}, err
}

// grpcMessage frames a google.protobuf.BytesValue.
func grpcMessage(value []byte) []byte {
	const firstFieldAsBytes = 0x0a
	message := append(binary.AppendUvarint([]byte{firstFieldAsBytes}, uint64(len(value))), value...)
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

func (c *streamClient) close() { c.end() }
