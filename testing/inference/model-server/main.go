// A model server without a model, which streams numbered tokens as server-sent events, and a client that measures it.
//
//	model-server serve ADDRESS...
//	model-server load [OPTIONS] URL
package main

import (
	"errors"
	"fmt"
	"os"
)

// completionRequest is the body of POST /v1/completions.
type completionRequest struct {
	Prompt    string `json:"prompt"`
	MaxTokens int    `json:"max_tokens"`
	// The time between tokens, in milliseconds. The first token is sent at once.
	TokenInterval int `json:"token_interval_ms"`
}

// lastEvent ends a stream, as in OpenAI's API.
const lastEvent = "data: [DONE]\n\n"

// tokenEvent has the shape and about the size of a chunk in OpenAI's API.
func tokenEvent(number int) string {
	const chunk = `{"id":"cmpl-0123456789abcdef0123456789abcdef","object":"text_completion","created":1700000000,` +
		`"model":"none","choices":[{"index":0,"text":"token-%d","logprobs":null,"finish_reason":null}]}`
	return fmt.Sprintf("data: "+chunk+"\n\n", number)
}

func run(arguments []string) error {
	switch {
	case len(arguments) > 1 && arguments[0] == "serve":
		return serve(arguments[1:])
	case len(arguments) > 1 && arguments[0] == "load":
		return load(arguments[1:])
	default:
		return errors.New("usage: model-server serve ADDRESS... | model-server load [OPTIONS] URL")
	}
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
