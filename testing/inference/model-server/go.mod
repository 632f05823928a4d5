module portcullis.dev/testing/inference/model-server

go 1.26.8

toolchain go1.27.3
