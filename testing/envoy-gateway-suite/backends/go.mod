module portcullis.dev/testing/envoy-gateway-suite/backends

go 1.26.8
