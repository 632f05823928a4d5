package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

// halfway notes when a body is first read, and when half of it has been.
type halfway struct {
	io.Reader
	left    int
	began   time.Time
	reached chan time.Time
}

func (h *halfway) Read(buffer []byte) (int, error) {
	if h.began.IsZero() {
		h.began = time.Now()
	}
	size, err := h.Reader.Read(buffer)
	if h.left > 0 && size >= h.left {
		h.reached <- time.Now()
	}
	h.left -= size
	return size, err
}

// transfer makes one upload or download on a new HTTP/2 or HTTP/3 connection. It reports the total time, and the
// rate of the second half, which slow start affects less.
func transfer() {
	size, wanted := max(*upload, *download), expected()
	progress := &halfway{left: size / 2, reached: make(chan time.Time, 1)}
	asked := must(http.NewRequest(http.MethodGet, anyRequest().url(), nil))
	if *upload > 0 {
		progress.Reader = bytes.NewReader(body(*upload))
		asked.Method, asked.Body, asked.ContentLength = http.MethodPost, io.NopCloser(progress), int64(*upload)
	}
	dialled := time.Now()
	client := newStreamClient()
	// The last acknowledgements and the close are delayed too. Without them the server would keep the connection.
	defer time.Sleep(*roundTrip * 3 / 2)
	defer client.close()
	start := time.Now()
	time.AfterFunc(*patience, func() { log.Fatal("the transfer does not end") })
	response := must(client.connection.RoundTrip(asked))
	if response.StatusCode != 200 || response.ContentLength != int64(len(wanted)) {
		log.Fatalf("%s %v", response.Status, response.Header)
	}
	var received io.Reader = response.Body
	if *upload == 0 {
		progress.Reader, received = response.Body, progress
	}
	check(compare(bufio.NewReaderSize(received, 64<<10), wanted))
	half := <-progress.reached
	// No body starts before the handshake has ended, which takes a round trip.
	if progress.began.Sub(dialled) < *roundTrip {
		log.Fatal("the connection was not delayed")
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"seconds": time.Since(start).Seconds(), "rate": float64(size/2) / time.Since(half).Seconds(),
	}))
}
