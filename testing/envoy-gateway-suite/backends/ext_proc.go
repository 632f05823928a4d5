package main

import (
	"encoding/binary"
	"io"
	"math"
	"net/http"
	"slices"
)

// The field numbers of a map's entry, and of the kinds of google.protobuf.Value.
const (
	entryKey, entryValue                  = 1, 2
	numberValue, stringValue, structValue = 2, 3, 5
)

// serveExtProc processes headers over gRPC with TLS on port 9002, and passes probes on port 8080.
func serveExtProc() error {
	const certificates = "/app/certs/" // where the tests mount them
	ended := make(chan error)
	go func() {
		ended <- http.ListenAndServe(":8080", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	}()
	go func() {
		ended <- http.ListenAndServeTLS(":9002", certificates+"server.crt", certificates+"server.key", http.HandlerFunc(process))
	}()
	return <-ended
}

// process serves envoy.service.ext_proc.v3.ExternalProcessor/Process.
func process(response http.ResponseWriter, request *http.Request) {
	response.Header().Set("Content-Type", "application/grpc")
	response.Header().Set("Trailer", "Grpc-Status")
	defer response.Header().Set("Grpc-Status", "0")
	prefix := make([]byte, 5) // the compression flag and the length
	for {
		if _, err := io.ReadFull(request.Body, prefix); err != nil {
			return
		}
		message := make([]byte, binary.BigEndian.Uint32(prefix[1:]))
		if _, err := io.ReadFull(request.Body, message); err != nil {
			return
		}
		reply := processHeaders(message)
		response.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(reply))), reply...))
		http.NewResponseController(response).Flush()
	}
}

// processHeaders returns the ProcessingResponse to a ProcessingRequest with request or response headers.
func processHeaders(message []byte) []byte {
	const requestHeaders, metadataContext, attributes = 2, 8, 9 // of ProcessingRequest
	const requestReply, responseReply = 1, 2                    // of ProcessingResponse
	attribute := func(name string) string {
		return structString(mapValue(message, attributes, "envoy.filters.http.ext_proc"), name)
	}
	if headers := field(message, requestHeaders); headers != nil {
		return headersReply(requestReply, map[string]string{
			"x-request-ext-processed":          "true",
			"x-request-client-header-received": requestHeader(headers, "x-request-client-header"),
			"x-request-client-header":          "mutated",
			"x-request-xds-route-name":         attribute("xds.route_name"),
		}, structEntry("ext-proc-emitted-metadata", encodeField(stringValue, []byte("received"))))
	}
	const fixed64 = 1 // a wire type
	cost := binary.LittleEndian.AppendUint64([]byte{numberValue<<3 | fixed64}, math.Float64bits(10))
	rbac := mapValue(field(message, metadataContext), 1, "envoy.filters.http.rbac")
	return headersReply(responseReply, map[string]string{
		"x-response-ext-processed":        "true",
		"x-response-xds-route-name":       attribute("xds.route_name"),
		"x-response-request-path":         attribute("request.path"),
		"x-response-rbac-result-metadata": structString(rbac, "enforced_engine_result"),
	}, structEntry("request_cost_set_by_ext_proc", cost))
}

// requestHeader returns a header of an HttpHeaders message.
func requestHeader(message []byte, name string) string {
	const headers, key, rawValue = 1, 1, 3
	for _, header := range fields(field(message, headers), headers) {
		if string(field(header, key)) == name {
			return string(field(header, rawValue))
		}
	}
	return ""
}

// headersReply sets the headers that are not empty, and writes a Struct to the tests' namespace.
func headersReply(number uint64, headers map[string]string, metadata []byte) []byte {
	const response, headerMutation, setHeaders, header, key, rawValue, dynamicMetadata = 1, 2, 1, 1, 1, 3, 8
	var mutation []byte
	for name, value := range headers {
		if value != "" {
			option := encodeField(header, encodeField(key, []byte(name)), encodeField(rawValue, []byte(value)))
			mutation = append(mutation, encodeField(setHeaders, option)...)
		}
	}
	return slices.Concat(
		encodeField(number, encodeField(response, encodeField(headerMutation, mutation))),
		encodeField(dynamicMetadata, structEntry("io.envoyproxy.gateway.e2e", encodeField(structValue, metadata))),
	)
}

func mapValue(message []byte, number uint64, key string) []byte {
	for _, entry := range fields(message, number) {
		if string(field(entry, entryKey)) == key {
			return field(entry, entryValue)
		}
	}
	return nil
}

func structString(object []byte, key string) string {
	return string(field(mapValue(object, 1, key), stringValue))
}

// structEntry returns a Struct with one entry.
func structEntry(key string, value []byte) []byte {
	return encodeField(1, encodeField(entryKey, []byte(key)), encodeField(entryValue, value))
}

// encodeField returns a length-delimited field.
func encodeField(number uint64, parts ...[]byte) []byte {
	const lengthDelimited = 2
	content := slices.Concat(parts...)
	return append(binary.AppendUvarint(binary.AppendUvarint(nil, number<<3|lengthDelimited), uint64(len(content))), content...)
}
