package main

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"time"
)

const journalInterval = 5 * time.Second

// journal prints a line of JSON for each failure, and one for each interval's successes. Times are Unix seconds, and
// latencies milliseconds.
type journal struct {
	sync.Mutex
	latencies          []time.Duration
	successes, changes map[string]int
}

func newJournal() *journal {
	j := &journal{successes: map[string]int{}, changes: map[string]int{}}
	go func() {
		for range time.Tick(journalInterval) {
			j.flush()
		}
	}()
	return j
}

func (j *journal) succeed(p *probe, start time.Time) {
	took := time.Since(start)
	j.Lock()
	defer j.Unlock()
	j.successes[p.Name]++
	if p.Timed {
		j.latencies = append(j.latencies, took)
	}
}

func (j *journal) change(p *probe) {
	j.Lock()
	defer j.Unlock()
	j.changes[p.Name]++
}

func (j *journal) fail(p *probe, start time.Time, status int, err error) {
	j.Lock()
	defer j.Unlock()
	printEvent("failure", map[string]any{
		"probe": p.Name, "started": unixSeconds(start), "ended": unixSeconds(time.Now()), "status": status, "cause": err.Error(),
	})
}

func (j *journal) flush() {
	j.Lock()
	defer j.Unlock()
	interval := map[string]any{"ended": unixSeconds(time.Now()), "successes": j.successes, "changes": j.changes}
	if len(j.latencies) > 0 {
		slices.Sort(j.latencies)
		interval["p50"], interval["p99"] = quantile(j.latencies, 500), quantile(j.latencies, 990)
	}
	printEvent("interval", interval)
	j.latencies = j.latencies[:0]
	clear(j.successes)
	clear(j.changes)
}

func printEvent(kind string, fields map[string]any) {
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{kind: fields}))
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }
