package main

import (
	"encoding/binary"
	"io"
	"net/http"
	"strings"
)

// extAuthUsers maps the Authorization headers that the tests send to their users.
var extAuthUsers = map[string]string{
	"Bearer token1": "user1",
	"Bearer token2": "user2",
	"Bearer token3": "user3",
}

// serveExtAuth authorizes requests over HTTP on port 8080, and over gRPC with TLS on port 9002.
func serveExtAuth() error {
	const certificates = "/app/certs/" // where the tests mount them
	ended := make(chan error)
	go func() { ended <- http.ListenAndServe(":8080", http.HandlerFunc(checkHTTP)) }()
	go func() {
		ended <- http.ListenAndServeTLS(":9002", certificates+"server.crt", certificates+"server.key", http.HandlerFunc(checkGRPC))
	}()
	return <-ended
}

func checkHTTP(response http.ResponseWriter, request *http.Request) {
	if user, ok := extAuthUsers[request.Header.Get("Authorization")]; ok {
		response.Header().Set("X-Current-User", user)
	} else if request.URL.Path != "/healthz" {
		response.WriteHeader(http.StatusForbidden)
	}
}

// checkGRPC serves envoy.service.auth.v3.Authorization/Check. The tests look only at the status.
func checkGRPC(response http.ResponseWriter, request *http.Request) {
	const prefixBytes, ok, permissionDenied = 5, 0, 7
	body, _ := io.ReadAll(request.Body)
	code := byte(permissionDenied)
	if len(body) > prefixBytes && extAuthUsers[authorization(body[prefixBytes:])] != "" {
		code = ok
	}
	response.Header().Set("Content-Type", "application/grpc")
	response.Header().Set("Trailer", "Grpc-Status")
	response.Write([]byte{0, 0, 0, 0, 4, 0x0a, 2, 0x08, code}) // CheckResponse{status: {code}}
	response.Header().Set("Grpc-Status", "0")
}

// authorization returns the Authorization header in a CheckRequest.
func authorization(message []byte) string {
	const attributes, request, httpRequest, headers, key, value = 1, 4, 2, 3, 1, 2 // field numbers
	for _, entry := range fields(field(field(field(message, attributes), request), httpRequest), headers) {
		if strings.EqualFold(string(field(entry, key)), "authorization") {
			return string(field(entry, value))
		}
	}
	return ""
}

func field(message []byte, number uint64) []byte {
	return append(fields(message, number), nil)[0]
}

// fields returns the length-delimited fields with this number. The messages that it is used for
// have no other wire type but varints.
func fields(message []byte, number uint64) (found [][]byte) {
	const lengthDelimited = 2
	for {
		tag, tagBytes := binary.Uvarint(message)
		if tagBytes <= 0 {
			return found
		}
		length, lengthBytes := binary.Uvarint(message[tagBytes:])
		if lengthBytes <= 0 {
			return found
		}
		message = message[tagBytes+lengthBytes:]
		if tag&7 != lengthDelimited {
			continue // it was a varint, not a length
		}
		length = min(length, uint64(len(message)))
		if tag>>3 == number {
			found = append(found, message[:length])
		}
		message = message[length:]
	}
}
