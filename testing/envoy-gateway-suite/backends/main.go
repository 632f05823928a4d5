// Command backends stands in for images that Envoy Gateway's tests use. Its first argument selects
// one; the container's own arguments follow, and most ignore them.
//
//	backends ext-proc|static-files|preserve-case|keycloak|dns
//	/envoy-ext-auth
//
// Each does only what the tests that are run need.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if os.Args[0] == "/envoy-ext-auth" { // its pod names the command
		log.Fatal(serveExtAuth())
	}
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

// serveStaticFiles serves the Wasm module and the key set that lie beside this program. Every run
// waits for the module. The flags are those of the original image.
func serveStaticFiles() error {
	flags := flag.NewFlagSet("static-files", flag.ExitOnError)
	port := flags.String("port", "8080", "the port")
	certPath := flags.String("certPath", "", "a folder with tls.crt and tls.key, to serve HTTPS")
	if err := flags.Parse(os.Args[2:]); err != nil {
		return err
	}
	for path, file := range map[string]string{
		"/wasm/envoy_filter_http_wasm_example.wasm": "plugin.wasm",
		"/jwt/jwks.json": "jwks.json",
	} {
		file := filepath.Join(filepath.Dir(os.Args[0]), file)
		http.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, file) })
	}
	if *certPath == "" {
		return http.ListenAndServe(":"+*port, nil)
	}
	return http.ListenAndServeTLS(":"+*port, filepath.Join(*certPath, "tls.crt"), filepath.Join(*certPath, "tls.key"), nil)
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
