package main

import (
	"bufio"
	"fmt"
	"net"
)

func serve() {
	listener := must(net.Listen("tcp", *address))
	uploaded := body(*upload)
	for {
		connection := must(listener.Accept())
		go func() {
			defer connection.Close()
			if *protocol == "grpc" {
				echoCalls(connection)
			} else {
				takeUploads(connection, uploaded)
			}
		}()
	}
}

// takeUploads responds once it has read and checked the whole body. nginx would respond before reading any of it.
func takeUploads(connection net.Conn, uploaded []byte) {
	reader := bufio.NewReaderSize(connection, 64<<10)
	answer := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s", *download, expected())
	for {
		h, err := readHead(reader)
		if err != nil || h.length != len(uploaded) || compare(reader, uploaded) != nil {
			return
		}
		if h.websocketKey != "" {
			echoMessages(reader, connection, h.websocketKey)
			return
		}
		if _, err := connection.Write(answer); err != nil {
			return
		}
	}
}
