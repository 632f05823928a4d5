package main

import (
	"io"
	"net"
	"testing"
)

func TestARequestCountsAsUnsentOnlyIfTheServerClosedBeforeItArrived(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()

	for _, closesFirst := range []bool{true, false} {
		client := &watchedSocket{Conn: must(net.Dial("tcp", listener.Addr().String()))}
		server := must(listener.Accept())
		sendByte(client, server)
		sendByte(server, client)
		acknowledged := client.acknowledged()

		if closesFirst {
			server.Close()
			must(client.Write([]byte{0}))
		} else {
			sendByte(client, server)
			server.Close()
		}

		if _, err := client.Read(make([]byte, 1)); err != io.EOF {
			t.Fatalf("the server closes first: %v, and the client reads: %v", closesFirst, err)
		}
		if isUnsent := client.wasClosedAfter(acknowledged); isUnsent != closesFirst {
			t.Errorf("the server closes first: %v, and the request is unsent: %v", closesFirst, isUnsent)
		}
		client.Close()
	}
}

func sendByte(sender, receiver net.Conn) {
	must(sender.Write([]byte{0}))
	must(io.ReadFull(receiver, make([]byte, 1)))
}
