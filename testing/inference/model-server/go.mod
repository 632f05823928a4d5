module portcullis.dev/testing/inference/model-server

go 1.27.0

toolchain go1.27.5
