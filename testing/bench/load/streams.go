package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"golang.org/x/net/http2"
)

// streamClient is one HTTP/2 or HTTP/3 connection. It never reconnects, so a server that closes it is noticed.
type streamClient struct {
	connection http.RoundTripper
	end        func() error
}

func newStreamClient() client {
	host := anyRequest().host
	if *protocol == "http3" {
		connection := must(quic.DialAddr(context.Background(), *address, settings(host, "h3"), nil))
		end := func() error { return connection.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") }
		return &streamClient{(&http3.Transport{}).NewClientConn(connection), end}
	}
	connection := must((&http2.Transport{AllowHTTP: true}).NewClientConn(must(dial(host, "h2"))))
	return &streamClient{connection, connection.Close}
}

func (c *streamClient) ask(r *request) (head, error) {
	url := "http://" + r.host + r.path
	if *secure {
		url = "https://" + r.host + r.path
	}
	asked, wanted, grpcStatus := must(http.NewRequest(http.MethodGet, url, nil)), expected(), ""
	if *protocol == "grpc" {
		wanted, grpcStatus = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(wanted))), wanted...), "0"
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

func (c *streamClient) close() { c.end() }
