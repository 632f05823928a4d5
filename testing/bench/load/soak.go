package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// shortLifetime is the number of turns after which a probe's second client reconnects. The first never does.
const shortLifetime = 5

// plan is the content of -plan.
type plan struct {
	CA     string
	Tokens []string
	Probes []*probe
	roots  *x509.CertPool
	// mayCloseIdle is set during the overloads: closing idle connections is a step of shedding load.
	mayCloseIdle atomic.Bool
}

// probe is one kind of request, and the response that it must get.
type probe struct {
	Name, Protocol, Address, Host, Path, Encoding string
	TLS, Token, Upload                            bool
	Status                                        int
	// Watch is a response header, or "certificate", whose changes are counted.
	Watch string
	// Timed says whether its latency is reported.
	Timed bool
}

// session is a probe's connection. It never reconnects or retries, which would hide failures.
type session interface {
	// ask checks that the response belongs to the request with this number.
	ask(number uint64) (reply, error)
	close()
}

// reply is what a probe saw. The status is 0 without a response.
type reply struct {
	status  int
	watched string
	// last means that the server announced the end of the connection.
	last bool
	// unsent means that this end came before the request, which is neither a success nor a failure.
	unsent bool
}

var requestNumbers atomic.Uint64

func soak() {
	p := plan{roots: x509.NewCertPool()}
	check(json.Unmarshal(must(os.ReadFile(*planFile)), &p))
	if !p.roots.AppendCertsFromPEM([]byte(p.CA)) {
		log.Fatal("the plan has no CA")
	}
	pages() // before the clock starts
	perTurn := 0
	for _, probe := range p.Probes {
		perTurn += 2 * probe.streams()
	}
	period := time.Duration(float64(perTurn) / *rate * float64(time.Second))
	events := newJournal()
	ended, end := context.WithCancel(context.Background())
	var group sync.WaitGroup
	for _, probe := range p.Probes {
		if probe.Protocol == "events" {
			go p.openStreams(ended, probe, events)
			continue
		}
		for _, lifetime := range []int{0, shortLifetime} {
			client := &soakClient{plan: &p, probe: probe, lifetime: lifetime, events: events}
			group.Go(func() { client.run(ended, period) })
		}
	}
	// The only line of the input announces the overloads, and its end that of the run.
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		p.mayCloseIdle.Store(true)
	}
	end()
	group.Wait()
	events.flush()
}

// openStreams opens an event stream on a new connection each second, so that each begins under another configuration.
func (p *plan) openStreams(ended context.Context, probe *probe, events *journal) {
	const openAtOnce = 30
	dialer := tls.Dialer{Config: p.tlsConfig(probe, "http/1.1")}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", probe.Address)
	}
	transport := &http.Transport{DialTLSContext: dial, DisableKeepAlives: true, DisableCompression: true}
	for ticks := time.Tick(eventInterval); ended.Err() == nil; <-ticks {
		go func() {
			start := time.Now()
			if err := readEvents(transport, "https://"+probe.Host, openAtOnce); err != nil {
				events.fail(probe, start, 0, err)
			} else {
				events.succeed(probe, start)
			}
		}()
	}
}

// streams is the number of concurrent requests in each turn.
func (p *probe) streams() int {
	if p.Protocol == "http2" || p.Protocol == "http3" || p.Protocol == "grpc" {
		return 3
	}
	return 1
}

type soakClient struct {
	plan            *plan
	probe           *probe
	events          *journal
	session         session
	lifetime, turns int
	watched         string
}

func (c *soakClient) run(ended context.Context, period time.Duration) {
	time.Sleep(rand.N(period))
	for ticks := time.Tick(period); ended.Err() == nil; <-ticks {
		c.turns++
		if keep := c.turn(); c.session != nil && (!keep || c.turns == c.lifetime) {
			c.session.close()
			c.session, c.turns = nil, 0
		}
	}
}

// turn reports whether the connection can be used again.
func (c *soakClient) turn() bool {
	start := time.Now()
	if c.session == nil {
		session, err := c.plan.connect(c.probe)
		if err != nil {
			c.events.fail(c.probe, start, 0, err)
			c.turns = 0
			return false
		}
		c.session = session
	}
	replies, errs := make([]reply, c.probe.streams()), make([]error, c.probe.streams())
	var group sync.WaitGroup
	for i := range replies {
		group.Go(func() {
			if replies[i], errs[i] = c.session.ask(requestNumbers.Add(1)); errs[i] != nil {
				c.events.fail(c.probe, start, replies[i].status, errs[i])
			} else if !replies[i].unsent {
				c.events.succeed(c.probe, start)
			}
		})
	}
	group.Wait()
	if errors.Join(errs...) != nil || replies[0].unsent {
		return false
	}
	if c.watched != "" && c.watched != replies[0].watched {
		c.events.change(c.probe)
	}
	c.watched = replies[0].watched
	return !replies[0].last
}
