package main

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// hold says "held" once every connection has had an answer. When its input ends it asks on each again: a server that saves
// memory by closing them fails.
func hold() {
	clients := make([]client, *connections)
	askOnEach(clients)
	fmt.Println("held")
	must(io.Copy(io.Discard, os.Stdin))
	askOnEach(clients)
}

func askOnEach(clients []client) {
	// Few, so that what the server needs for requests under way does not count as that of idle connections.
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
