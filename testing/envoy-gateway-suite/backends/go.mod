module portcullis.dev/testing/envoy-gateway-suite/backends

go 1.26.8

toolchain go1.27.3
