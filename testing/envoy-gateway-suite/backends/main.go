// Command backends stands in for images that Envoy Gateway's tests use. Its first argument selects
// one; the container's own arguments follow and are ignored.
//
//	backends ext-proc|static-files|preserve-case|keycloak|dns
//
// Each does only what the tests that are run need.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	servers := map[string]func() error{
		"ext-proc":      serveExtProc,
		"static-files":  serveStaticFiles,
		"preserve-case": servePreserveCase,
		"keycloak":      serveKeycloak,
		"dns":           serveDNS,
	}
	if len(os.Args) < 2 || servers[os.Args[1]] == nil {
		log.Fatal("usage: backends ext-proc|static-files|preserve-case|keycloak|dns")
	}
	log.Fatal(servers[os.Args[1]]())
}

// serveStaticFiles serves the Wasm module that lies beside this program. Every run waits for it.
func serveStaticFiles() error {
	http.HandleFunc("/wasm/envoy_filter_http_wasm_example.wasm", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, filepath.Join(filepath.Dir(os.Args[0]), "plugin.wasm"))
	})
	return http.ListenAndServe(":8080", nil)
}

// servePreserveCase responds with the request's headers as a JSON object. It does not use
// net/http, which changes the case of header names.
func servePreserveCase() error {
	listener, err := net.Listen("tcp", ":8000")
	if err != nil {
		return err
	}
	for {
		connection, err := listener.Accept()
		if err != nil {
			return err
		}
		go echoHeaders(connection)
	}
}

func echoHeaders(connection net.Conn) {
	defer connection.Close()
	lines := bufio.NewScanner(connection)
	lines.Scan() // the request line
	headers := map[string]string{}
	for lines.Scan() && lines.Text() != "" {
		name, value, _ := strings.Cut(lines.Text(), ":")
		headers[name] = strings.TrimSpace(value)
	}
	body, _ := json.Marshal(headers)
	fmt.Fprintf(connection, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// serveDNS responds to every query with no records. Unlike CoreDNS with the tests' Corefile, it
// forwards nothing to public resolvers.
func serveDNS() error {
	const headerBytes, responseFlag = 12, 0x80 // RFC 1035 §4.1.1
	socket, err := net.ListenPacket("udp", ":53")
	if err != nil {
		return err
	}
	message := make([]byte, 512)
	for {
		length, client, err := socket.ReadFrom(message)
		if err != nil {
			return err
		}
		if length < headerBytes {
			continue
		}
		message[2] |= responseFlag
		if _, err := socket.WriteTo(message[:length], client); err != nil {
			log.Print(err)
		}
	}
}
