package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/quic-go/quic-go"
)

// tickets holds the latest session ticket. Clients that never resume accept tickets too, as browsers do. Otherwise
// only some servers would skip the work of issuing them.
type tickets struct {
	latest atomic.Pointer[tls.ClientSessionState]
}

var sessions tickets

func (t *tickets) Get(string) (*tls.ClientSessionState, bool) {
	ticket := t.latest.Load()
	return ticket, *resume && ticket != nil
}

func (t *tickets) Put(_ string, ticket *tls.ClientSessionState) { t.latest.Store(ticket) }

var handshakes atomic.Int64

// settings reject a handshake that would not be the same work for every server.
func settings(host, alpn string) *tls.Config {
	resumes := handshakes.Add(1) > 1 && *resume
	return &tls.Config{
		ServerName:         host,
		NextProtos:         []string{alpn},
		MinVersion:         tls.VersionTLS13,
		CurvePreferences:   []tls.CurveID{tls.X25519},
		ClientSessionCache: &sessions,
		// The certificates are self-signed for one run. Checking the name shows that the right one was selected.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			if state.CipherSuite != tls.TLS_AES_128_GCM_SHA256 || state.DidResume != resumes {
				return fmt.Errorf("%s, resumed: %t", tls.CipherSuiteName(state.CipherSuite), state.DidResume)
			}
			return state.PeerCertificates[0].VerifyHostname(host)
		},
	}
}

func dial(host, alpn string) (net.Conn, error) {
	connection, err := (&net.Dialer{Deadline: deadline(), KeepAlive: -1}).Dial("tcp", *address)
	if err != nil {
		return nil, err
	}
	check(connection.SetDeadline(deadline()))
	if *roundTrip > 0 {
		connection = delayReads(connection)
	}
	if !*secure {
		return connection, nil
	}
	secured := tls.Client(connection, settings(host, alpn))
	if err := secured.Handshake(); err != nil {
		connection.Close()
		return nil, err
	}
	return secured, nil
}

func dialQUIC(host string) (*quic.Conn, error) {
	if *roundTrip == 0 {
		return quic.DialAddr(context.Background(), *address, settings(host, "h3"), nil)
	}
	// So large that only the server limits a download.
	const window = 64 << 20
	windows := &quic.Config{
		InitialStreamReceiveWindow: window, MaxStreamReceiveWindow: window,
		InitialConnectionReceiveWindow: window, MaxConnectionReceiveWindow: window,
	}
	socket := delayWrites(must(net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})))
	return quic.Dial(context.Background(), socket, must(net.ResolveUDPAddr("udp", *address)), settings(host, "h3"), windows)
}
