package main

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// hold prints "held" once every connection has had a response. When its input ends it sends another request on
// each, so a server that saves memory by closing them fails.
func hold() {
	clients := make([]client, *connections)
	askOnEach(clients)
	fmt.Println("held")
	must(io.Copy(io.Discard, os.Stdin))
	askOnEach(clients)
}

func askOnEach(clients []client) {
	// Low concurrency, so that the server's memory for requests in flight is not attributed to idle connections.
	const atOnce = 16
	var group sync.WaitGroup
	for first := range atOnce {
		group.Go(func() {
			for i := first; i < len(clients); i += atOnce {
				if clients[i] == nil {
					clients[i] = newClient()
				}
				must(clients[i].ask(anyRequest()))
			}
		})
	}
	group.Wait()
}
