module portcullis.dev/testing/bench/load

go 1.27.0

toolchain go1.27.5

require (
	github.com/andybalholm/brotli v1.4.0
	github.com/klauspost/compress v1.21.1
	github.com/quic-go/quic-go v0.67.0
	golang.org/x/net v0.65.0
	golang.org/x/sys v0.51.0
)

require (
	github.com/quic-go/qpack v0.6.0 // indirect
	golang.org/x/crypto v0.61.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)
