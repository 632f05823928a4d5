module portcullis.dev/testing/envoy-gateway-suite/backends

go 1.27.0

toolchain go1.27.5
