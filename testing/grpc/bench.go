package main

// The service bench.Echo, which is the backend of `cargo xtask bench grpc`.

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var benchService = grpc.ServiceDesc{
	ServiceName: "bench.Echo",
	Methods:     []grpc.MethodDesc{{MethodName: "Say", Handler: say}},
}

// say is a unary method that returns its request.
func say(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	message := &wrapperspb.BytesValue{}
	if err := decode(message); err != nil {
		return nil, err
	}
	return message, nil
}
