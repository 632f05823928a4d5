package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/quic-go/quic-go/http3"
)

// httpSession asks for the page with the request's number, or has a gRPC message echoed.
type httpSession struct {
	plan       *plan
	probe      *probe
	connection http.RoundTripper
	end        func() error
	// socket is nil with HTTP/3.
	socket *watchedSocket
	// acknowledged is how many bytes the proxy had received by its last HTTP/1 response, or 0 before the first.
	acknowledged uint64
}

func (s *httpSession) ask(number uint64) (reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	defer cancel()
	request, wanted := s.request(ctx, number)
	response, err := s.connection.RoundTrip(request)
	if err != nil && s.probe.Watch == "certificate" && isAfterGoaway(err) {
		return reply{last: true, unsent: true}, nil
	}
	if err != nil && s.plan.mayCloseIdle.Load() && (isUnsent(err) || s.wasClosedWhileIdle()) {
		return reply{last: true, unsent: true}, nil
	}
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	seen := reply{status: response.StatusCode, watched: response.Header.Get(s.probe.Watch), last: response.Close}
	if s.probe.Watch == "certificate" {
		seen.watched = string(response.TLS.PeerCertificates[0].Raw)
	}
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
	case response.StatusCode != s.probe.Status:
		err = fmt.Errorf("%s: %.100q", response.Status, body)
	case response.StatusCode == http.StatusOK:
		err = s.probe.checkResponse(response, body, wanted)
	}
	if response.ProtoMajor == 1 {
		s.acknowledged = s.socket.acknowledged()
	}
	return seen, err
}

// wasClosedWhileIdle reports whether the proxy closed an HTTP/1 connection after a response, and before the next request arrived.
func (s *httpSession) wasClosedWhileIdle() bool {
	return s.socket != nil && s.socket.wasClosedAfter(s.acknowledged)
}

// isUnsent reports whether a request was not processed because its connection had ended or was ending.
func isUnsent(err error) bool {
	switch err.Error() {
	case "http: server closed idle connection", "http2: client conn not usable":
		return true
	case "http2: Transport received Server's graceful shutdown GOAWAY":
		// net/http reports this only for a stream above the GOAWAY's last stream, which RFC 9113 section 6.8 says was not processed.
		return true
	}
	return isAfterGoaway(err)
}

// isAfterGoaway reports whether an HTTP/3 request was not processed because its connection is ending. The native proxy ends
// them when their certificate changes. quic-go has no exported error for a request that it did not send.
func isAfterGoaway(err error) bool {
	var reset *http3.Error
	return strings.HasPrefix(err.Error(), "http3: conn unusable") || errors.As(err, &reset) && reset.ErrorCode == http3.ErrCodeRequestRejected
}

// request also returns the body that the response must have.
func (s *httpSession) request(ctx context.Context, number uint64) (*http.Request, []byte) {
	p, wanted := s.probe, appendPage(nil, number)
	method, header := http.MethodGet, http.Header{"X-Number": {strconv.FormatUint(number, 10)}}
	var body io.Reader
	if p.Protocol == "grpc" {
		wanted = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(wanted))), wanted...)
		header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	}
	if p.Upload || p.Protocol == "grpc" {
		method, body = http.MethodPost, bytes.NewReader(wanted)
	}
	if p.Encoding != "" {
		header.Set("Accept-Encoding", p.Encoding)
	}
	if p.Token {
		header.Set("Authorization", "Bearer "+s.plan.Tokens[number%uint64(len(s.plan.Tokens))])
	}
	request := must(http.NewRequestWithContext(ctx, method, p.scheme()+"://"+p.Host+p.Path, body))
	request.Header = header
	return request, wanted
}

func (p *probe) checkResponse(response *http.Response, body, wanted []byte) (err error) {
	if p.Protocol != "tcp" && response.Header.Get("X-Ratelimit-Limit") == "" {
		return fmt.Errorf("no rate limit applies: %v", response.Header)
	}
	if p.Protocol == "grpc" && response.Trailer.Get("Grpc-Status") != "0" {
		return fmt.Errorf("the call failed: %v %v", response.Header, response.Trailer)
	}
	if encoding := response.Header.Get("Content-Encoding"); encoding != p.Encoding {
		return fmt.Errorf("the encoding is %q", encoding)
	}
	if p.Encoding != "" {
		body, err = decode(p.Encoding, body)
	}
	if err == nil && !bytes.Equal(body, wanted) {
		err = fmt.Errorf("%d bytes of %.30q instead of %d of %.30q", len(body), body, len(wanted), wanted)
	}
	return err
}

func decode(encoding string, body []byte) ([]byte, error) {
	decoder := newDecoder(encoding)
	if err := decoder.Reset(bytes.NewReader(body)); err != nil {
		return nil, err
	}
	return io.ReadAll(decoder)
}

func (s *httpSession) close() { s.end() }

// echoSession is a WebSocket or a UDP flow.
type echoSession struct{ net.Conn }

func (s echoSession) ask(number uint64) (reply, error) {
	sent := appendPage(nil, number)[:1000]
	echo := make([]byte, len(sent))
	check(s.SetDeadline(time.Now().Add(*patience)))
	if _, err := s.Write(sent); err != nil {
		return reply{}, err
	}
	if _, err := io.ReadFull(s, echo); err != nil {
		return reply{}, err
	}
	if !bytes.Equal(echo, sent) {
		// With a status, because no outage excuses it.
		return reply{status: http.StatusOK}, errors.New("the echo differs")
	}
	return reply{}, nil
}

func (s echoSession) close() { s.Close() }
