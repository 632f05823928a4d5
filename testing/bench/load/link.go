package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	linkDevice = "distant"
	// The addresses are from the range for benchmarks (RFC 2544).
	linkServerIP = "198.18.0.1"
	linkClientIP = "198.18.0.2"
	// linkMTU is the default of a tun device.
	linkMTU = 1500
	// linkPackets is the most that one direction holds, queued or on the wire: a second at 1 Gbit/s.
	linkPackets = 100_000
	// linkTick is the shortest sleep. Packets that become due during one are delivered together, which saves wake-ups.
	linkTick = 250 * time.Microsecond
)

type linkPacket struct {
	buffer  [linkMTU]byte
	length  int
	arrival time.Time
}

// linkDirection carries packets from one tun device to the other.
type linkDirection struct {
	lock       sync.Mutex
	bottleneck bottleneck
	inFlight   chan *linkPacket
	spare      sync.Pool
}

// link joins this network namespace and that of -client-namespace by a tun device in each, until it is killed.
//
// It prints a line when the devices are up. Each line of standard input has flags that change the link, and restarts
// the random losses. The reply to it has the counts since the previous line.
func link() {
	server := openTun(linkServerIP, linkClientIP)
	client := inNamespace(*clientNamespace, func() *os.File { return openTun(linkClientIP, linkServerIP) })

	down, up := newLinkDirection(), newLinkDirection()
	applyFlags := func() {
		counts := map[string]linkCounts{"down": down.reset(0), "up": up.reset(1)}
		check(json.NewEncoder(os.Stdout).Encode(counts))
	}
	applyFlags()

	go down.receive(server)
	go down.deliver(client)
	go up.receive(client)
	go up.deliver(server)

	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		check(flag.CommandLine.Parse(strings.Fields(lines.Text())))
		applyFlags()
	}
	select {}
}

// inNamespace runs open in a network namespace, which the programs that it starts inherit.
func inNamespace(path string, open func() *os.File) *os.File {
	opened := make(chan *os.File)
	go func() {
		// The thread stays locked, so no other goroutine ever runs in its namespace.
		runtime.LockOSThread()
		namespace := must(os.Open(path))
		defer namespace.Close()
		check(unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET))
		opened <- open()
	}()
	return <-opened
}

// openTun creates a device with a route to the peer only. The device disappears with the process.
func openTun(ip, peer string) *os.File {
	descriptor := must(unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0))
	request := must(unix.NewIfreq(linkDevice))
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	check(unix.IoctlIfreq(descriptor, unix.TUNSETIFF, request))

	for _, arguments := range []string{
		// Chromium fails its requests when an address appears, as a link-local IPv6 address would later.
		"link set " + linkDevice + " addrgenmode none",
		"address add " + ip + " peer " + peer + " dev " + linkDevice,
		// With a long queue in the kernel, only the bottleneck drops packets.
		"link set " + linkDevice + " txqueuelen 20000 up",
	} {
		command := exec.Command("ip", strings.Fields(arguments)...)
		command.Stderr = os.Stderr
		check(command.Run())
	}
	return os.NewFile(uintptr(descriptor), linkDevice)
}

func newLinkDirection() *linkDirection {
	return &linkDirection{
		inFlight: make(chan *linkPacket, linkPackets),
		spare:    sync.Pool{New: func() any { return new(linkPacket) }},
	}
}

// reset applies the flags, and returns the counts so far. Each direction has its own stream of random numbers.
func (d *linkDirection) reset(stream uint64) linkCounts {
	if *megabits <= 0 || *queueBytes < linkMTU || *loss < 0 || *loss > 1 {
		log.Fatalf("a link needs -megabits above 0, -queue of at least %d, and -loss from 0 to 1", linkMTU)
	}
	settings := linkSettings{delay: *roundTrip / 2, megabits: *megabits, queueBytes: *queueBytes, loss: *loss}

	d.lock.Lock()
	defer d.lock.Unlock()
	counts := d.bottleneck.counts
	d.bottleneck = bottleneck{linkSettings: settings, random: rand.New(rand.NewPCG(*seed, stream))}
	return counts
}

func (d *linkDirection) receive(device *os.File) {
	for {
		packet := d.spare.Get().(*linkPacket)
		packet.length = must(device.Read(packet.buffer[:]))

		d.lock.Lock()
		arrival, isDelivered := d.bottleneck.admit(time.Now(), packet.length)
		d.lock.Unlock()

		if !isDelivered {
			d.spare.Put(packet)
			continue
		}
		packet.arrival = arrival
		d.inFlight <- packet
	}
}

func (d *linkDirection) deliver(device *os.File) {
	for packet := range d.inFlight {
		if wait := time.Until(packet.arrival); wait > 0 {
			time.Sleep(max(wait, linkTick))
		}
		// A device that has been set down refuses the packet, which is then lost like any other.
		device.Write(packet.buffer[:packet.length])
		d.spare.Put(packet)
	}
}
