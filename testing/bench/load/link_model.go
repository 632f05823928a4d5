package main

import (
	"math/rand/v2"
	"time"
)

// linkSettings describes one direction of a link.
type linkSettings struct {
	delay      time.Duration
	megabits   float64
	queueBytes int
	// loss is the probability, from 0 to 1, with which a packet is lost on the wire.
	loss float64
}

// linkCounts is what one direction has done with its packets.
type linkCounts struct {
	Delivered  int `json:"delivered"`
	Lost       int `json:"lost"`
	Overflowed int `json:"overflowed"`
}

// bottleneck is a drop-tail queue in front of a wire with a fixed rate and delay. It has no clock and holds no packets.
type bottleneck struct {
	linkSettings
	random *rand.Rand
	// busyUntil is when the last queued packet has been put on the wire.
	busyUntil time.Time
	counts    linkCounts
}

// admit returns when a packet that is sent now arrives, or false if it never does.
func (b *bottleneck) admit(now time.Time, bytes int) (time.Time, bool) {
	if b.busyUntil.Before(now) {
		b.busyUntil = now
	}

	// The rate is fixed, so the queue's length follows from the time that it needs to drain.
	sent := b.busyUntil.Add(b.sendingTime(bytes))
	if sent.Sub(now) > b.sendingTime(b.queueBytes) {
		b.counts.Overflowed++
		return time.Time{}, false
	}
	b.busyUntil = sent

	// A lost packet has used its time on the wire, as with a radio.
	if b.random.Float64() < b.loss {
		b.counts.Lost++
		return time.Time{}, false
	}
	b.counts.Delivered++
	return sent.Add(b.delay), true
}

func (b *bottleneck) sendingTime(bytes int) time.Duration {
	return time.Duration(float64(bytes) * 8 * float64(time.Microsecond) / b.megabits)
}
