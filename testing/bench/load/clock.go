package main

import (
	"encoding/binary"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the resolution of request scheduling. A finer one would cost more CPU than the requests. It is not a
// divisor of the kernel's tick, which samples user and system time and would otherwise always hit a request at the
// same point.
const tick = 211 * time.Microsecond

// clock uses a kernel timer, because Go's timers are up to a millisecond late while the program waits for the
// network.
type clock struct {
	timer *os.File
	start time.Time
	count [8]byte
}

func newClock(period time.Duration) *clock {
	timer := must(unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK))
	every := unix.NsecToTimespec(period.Nanoseconds())
	c := &clock{timer: os.NewFile(uintptr(timer), "timer"), start: time.Now()}
	check(unix.TimerfdSettime(timer, 0, &unix.ItimerSpec{Interval: every, Value: every}, nil))
	return c
}

// wait blocks until the next tick and returns the number of ticks since the last call.
func (c *clock) wait() uint64 {
	must(c.timer.Read(c.count[:]))
	return binary.NativeEndian.Uint64(c.count[:])
}
