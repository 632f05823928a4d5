package main

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"golang.org/x/net/websocket"
)

// connect opens a probe's connection. Certificates are verified.
func (p *plan) connect(probe *probe) (session, error) {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	defer cancel()
	switch probe.Protocol {
	case "http3":
		return p.connectQUIC(ctx, probe)
	case "udp":
		connection, err := net.Dial("udp", probe.Address)
		return echoSession{connection}, err
	case "websocket":
		return p.connectWebSocket(ctx, probe)
	default:
		return p.connectHTTP(ctx, probe)
	}
}

func (p *plan) tlsConfig(probe *probe, alpn string) *tls.Config {
	return &tls.Config{ServerName: probe.Host, RootCAs: p.roots, NextProtos: []string{alpn}}
}

func (p *plan) connectHTTP(ctx context.Context, probe *probe) (session, error) {
	protocols, alpn := new(http.Protocols), "http/1.1"
	if probe.streams() > 1 {
		protocols.SetHTTP2(true)
		alpn = "h2"
	} else {
		protocols.SetHTTP1(true)
	}
	socket := new(watchedSocket)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		connection, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		socket.Conn = connection
		return socket, nil
	}
	transport := &http.Transport{DialContext: dial, Protocols: protocols, TLSClientConfig: p.tlsConfig(probe, alpn), DisableCompression: true}
	connection, err := transport.NewClientConn(ctx, probe.scheme(), probe.Address)
	return &httpSession{plan: p, probe: probe, connection: connection, end: connection.Close, socket: socket}, err
}

func (p *plan) connectQUIC(ctx context.Context, probe *probe) (session, error) {
	connection, err := quic.DialAddr(ctx, probe.Address, p.tlsConfig(probe, "h3"), &quic.Config{HandshakeIdleTimeout: *patience})
	if err != nil {
		return nil, err
	}
	end := func() error { return connection.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "") }
	transport := &http3.Transport{DisableCompression: true}
	return &httpSession{plan: p, probe: probe, connection: transport.NewClientConn(connection), end: end}, nil
}

func (p *plan) connectWebSocket(ctx context.Context, probe *probe) (session, error) {
	connection, err := (&tls.Dialer{Config: p.tlsConfig(probe, "http/1.1")}).DialContext(ctx, "tcp", probe.Address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	check(connection.SetDeadline(deadline))
	socket, err := websocket.NewClient(must(websocket.NewConfig("wss://"+probe.Host+probe.Path, "https://"+probe.Host)), connection)
	if err != nil {
		connection.Close()
	}
	return echoSession{socket}, err
}

func (p *probe) scheme() string {
	if p.TLS {
		return "https"
	}
	return "http"
}
