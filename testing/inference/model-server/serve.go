package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// modelServer counts the completions in progress, on all of its addresses.
type modelServer struct {
	active atomic.Int64
}

// serve accepts HTTP/1.1 and h2c on each address, and returns the first error.
func serve(addresses []string) error {
	var model modelServer
	routes := http.NewServeMux()
	routes.HandleFunc("POST /v1/completions", model.complete)
	routes.HandleFunc("GET /active", model.reportActive)

	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	failures := make(chan error)
	for _, address := range addresses {
		server := http.Server{Addr: address, Handler: routes, Protocols: &protocols}
		go func() { failures <- server.ListenAndServe() }()
	}
	return <-failures
}

func (model *modelServer) reportActive(response http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(response, model.active.Load())
}

// complete streams tokens until all are sent or the client leaves. Its headers say what the request arrived as.
func (model *modelServer) complete(response http.ResponseWriter, request *http.Request) {
	model.active.Add(1)
	defer model.active.Add(-1)

	// net/http notices that a client has left only once the body has been read to its end.
	body, err := io.ReadAll(request.Body)
	var completion completionRequest
	if err == nil {
		err = json.Unmarshal(body, &completion)
	}
	if err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	headers := response.Header()
	headers.Set("Content-Type", "text/event-stream")
	headers.Set("X-Endpoint", fmt.Sprint(request.Context().Value(http.LocalAddrContextKey)))
	headers.Set("X-Protocol", request.Proto)
	headers.Set("X-Prompt-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(completion.Prompt))))

	interval := time.Duration(completion.TokenInterval) * time.Millisecond
	for number := range completion.MaxTokens {
		fmt.Fprint(response, tokenEvent(number))
		if http.NewResponseController(response).Flush() != nil {
			return
		}
		select {
		case <-time.After(interval):
		case <-request.Context().Done():
			return
		}
	}
	fmt.Fprint(response, lastEvent)
}
