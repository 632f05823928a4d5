package main

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const dropped = -1

// testBottleneck sends 1,000 bytes in a millisecond, and queues three such packets.
func testBottleneck(loss float64, seed uint64) *bottleneck {
	settings := linkSettings{delay: 40 * time.Millisecond, megabits: 8, queueBytes: 3000, loss: loss}
	return &bottleneck{linkSettings: settings, random: rand.New(rand.NewPCG(seed, 0))}
}

// arrivals sends 1,000 bytes at each of the times, and returns when they arrive. Both are in milliseconds.
func arrivals(b *bottleneck, times ...int64) (arrived []int64) {
	for _, sent := range times {
		arrival, isDelivered := b.admit(time.UnixMilli(sent), 1000)
		if isDelivered {
			arrived = append(arrived, arrival.UnixMilli())
		} else {
			arrived = append(arrived, dropped)
		}
	}
	return arrived
}

func TestQueue(t *testing.T) {
	cases := []struct {
		name          string
		sent, arrived []int64
	}{
		{"a packet takes its sending time and the delay", []int64{0}, []int64{41}},
		{"a burst leaves at the rate", []int64{0, 0, 0}, []int64{41, 42, 43}},
		{"a full queue drops the newest", []int64{0, 0, 0, 0, 0}, []int64{41, 42, 43, dropped, dropped}},
		{"a sent packet makes room for one", []int64{0, 0, 0, 1, 1}, []int64{41, 42, 43, 44, dropped}},
		{"a pause earns no burst", []int64{0, 100, 100}, []int64{41, 141, 142}},
	}
	for _, c := range cases {
		if arrived := arrivals(testBottleneck(0, 1), c.sent...); !slices.Equal(arrived, c.arrived) {
			t.Errorf("%s: got %v, want %v", c.name, arrived, c.arrived)
		}
	}
}

func TestLostPacketsFillTheQueue(t *testing.T) {
	b := testBottleneck(1, 1)
	arrivals(b, 0, 0, 0, 0)
	if want := (linkCounts{Lost: 3, Overflowed: 1}); b.counts != want {
		t.Errorf("got %+v, want %+v", b.counts, want)
	}
}

// The expected number is 500, with a standard deviation of 22.
func TestTheSeedDecidesTheLosses(t *testing.T) {
	for seed, lost := range map[uint64]int{1: 538, 2: 508} {
		b := testBottleneck(0.005, seed)
		for sent := range int64(100_000) {
			arrivals(b, sent)
		}
		if want := (linkCounts{Delivered: 100_000 - lost, Lost: lost}); b.counts != want {
			t.Errorf("seed %d: got %+v, want %+v", seed, b.counts, want)
		}
	}
}
