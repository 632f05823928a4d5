module portcullis.dev/testing/bench/load

go 1.26.0

toolchain go1.27.3

require (
	github.com/andybalholm/brotli v1.2.0
	github.com/klauspost/compress v1.19.0
	github.com/quic-go/quic-go v0.65.0
	golang.org/x/net v0.56.0
	golang.org/x/sys v0.47.0
)

require (
	github.com/quic-go/qpack v0.6.0 // indirect
	golang.org/x/crypto v0.54.0 // indirect
	golang.org/x/text v0.40.0 // indirect
)
