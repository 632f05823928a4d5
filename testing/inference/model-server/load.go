package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// requestTimeout ends a run whose proxy or picker hangs.
const requestTimeout = time.Minute

// loadReport is printed as JSON.
type loadReport struct {
	Requests int `json:"requests"`
	// The median time from sending a request to its first token, in microseconds.
	FirstToken float64 `json:"first_token_us"`
}

// loadClient repeats one request, and knows its response.
type loadClient struct {
	client   *http.Client
	url      string
	host     string
	body     []byte
	expected []byte
}

// load sends completions on keep-alive connections, and fails unless every response has exactly its tokens.
func load(arguments []string) error {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	host := flags.String("host", "", "the Host header, if not that of the URL")
	streams := flags.Int("streams", 1, "concurrent requests")
	requests := flags.Int("requests", 1, "requests per stream")
	tokens := flags.Int("tokens", 1, "tokens per response")
	interval := flags.Int("interval", 0, "milliseconds between tokens")
	promptBytes := flags.Int("prompt", 0, "bytes per prompt")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	if *streams < 1 || *requests < 1 || *tokens < 1 {
		return errors.New("streams, requests and tokens must be at least 1")
	}
	completion := completionRequest{Prompt: strings.Repeat("a", *promptBytes), MaxTokens: *tokens, TokenInterval: *interval}
	client, err := newLoadClient(flags.Arg(0), *host, completion, *streams)
	if err != nil {
		return err
	}

	// The streams start one after the other within a response's time, as independent users would.
	stagger := time.Duration(*tokens**interval) * time.Millisecond / time.Duration(*streams)
	times := make([][]time.Duration, *streams)
	failures := make([]error, *streams)
	var running sync.WaitGroup
	for stream := range *streams {
		running.Go(func() { times[stream], failures[stream] = client.repeat(*requests) })
		time.Sleep(stagger)
	}
	running.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	all := slices.Concat(times...)
	slices.Sort(all)
	median := all[len(all)/2]
	return json.NewEncoder(os.Stdout).Encode(loadReport{Requests: len(all), FirstToken: median.Seconds() * 1e6})
}

func newLoadClient(url, host string, completion completionRequest, streams int) (*loadClient, error) {
	body, err := json.Marshal(completion)
	if err != nil {
		return nil, err
	}
	var expected []byte
	for number := range completion.MaxTokens {
		expected = append(expected, tokenEvent(number)...)
	}
	expected = append(expected, lastEvent...)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: streams}, Timeout: requestTimeout}
	return &loadClient{client: client, url: url, host: host, body: body, expected: expected}, nil
}

// repeat returns the time to the first token of each request.
func (c *loadClient) repeat(requests int) ([]time.Duration, error) {
	var times []time.Duration
	for range requests {
		firstToken, err := c.complete()
		if err != nil {
			return nil, err
		}
		times = append(times, firstToken)
	}
	return times, nil
}

// complete sends one request, and returns the time to its first token.
func (c *loadClient) complete() (time.Duration, error) {
	request, err := http.NewRequest(http.MethodPost, c.url, bytes.NewReader(c.body))
	if err != nil {
		return 0, err
	}
	request.Host = c.host
	request.Header.Set("Content-Type", "application/json")
	start := time.Now()
	response, err := c.client.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("the status is %s", response.Status)
	}
	first := make([]byte, len(tokenEvent(0)))
	if _, err := io.ReadFull(response.Body, first); err != nil {
		return 0, err
	}
	firstToken := time.Since(start)
	rest, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	if !bytes.Equal(append(first, rest...), c.expected) {
		return 0, errors.New("the response differs from the tokens that were sent")
	}
	return firstToken, nil
}
