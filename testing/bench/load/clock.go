package main

import (
	"encoding/binary"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// tick is how finely requests are timed. Finer ticks would cost the core of the load more than its requests do. It does not
// divide the kernel's own tick, which tells user time from system time and would always meet a request at the same point.
const tick = 211 * time.Microsecond

// clock ticks by a timer of the kernel: Go's own are up to a millisecond late while the program waits for the network.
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

// wait returns the number of ticks since the last call, once there was one.
func (c *clock) wait() uint64 {
	must(c.timer.Read(c.count[:]))
	return binary.NativeEndian.Uint64(c.count[:])
}
