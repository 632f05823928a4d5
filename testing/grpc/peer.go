package main

// The service test.Peer and its client, which peer.py implements too. All messages are empty.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	replyDelay = 100 * time.Millisecond
	// Twenty calls a second.
	cancelAfter = 50 * time.Millisecond
	// Only a scenario that is blocked for good takes this long.
	scenarioTimeout = 5 * time.Minute
)

var peerService = grpc.ServiceDesc{
	ServiceName: "test.Peer",
	Streams: []grpc.StreamDesc{
		method("Echo", echo),
		method("Delay", func(stream grpc.ServerStream) error {
			time.Sleep(replyDelay)
			return echo(stream)
		}),
		method("Hang", hang),
		method("ReplyAndHang", func(stream grpc.ServerStream) error {
			if err := stream.SendMsg(&emptypb.Empty{}); err != nil {
				return err
			}
			return hang(stream)
		}),
	},
}

func method(name string, handle func(grpc.ServerStream) error) grpc.StreamDesc {
	handler := func(_ any, stream grpc.ServerStream) error { return handle(stream) }
	return grpc.StreamDesc{StreamName: name, Handler: handler, ClientStreams: true, ServerStreams: true}
}

func echo(stream grpc.ServerStream) error {
	for {
		if err := stream.RecvMsg(&emptypb.Empty{}); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := stream.SendMsg(&emptypb.Empty{}); err != nil {
			return err
		}
	}
}

// hang outlasts the call's deadline, so that it is the library that ends the call.
func hang(stream grpc.ServerStream) error {
	<-stream.Context().Done()
	time.Sleep(time.Second)
	return stream.Context().Err()
}

// A peerClient counts the outcomes of its calls by their gRPC status.
type peerClient struct {
	connection *grpc.ClientConn
	lock       sync.Mutex
	outcomes   map[string]int
}

// runScenario makes the calls of a scenario, and prints their outcomes as JSON.
func runScenario(address, scenario string, count int) error {
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	connection, err := grpc.NewClient("passthrough:///"+address, plaintext, grpc.WithNoProxy())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	client := &peerClient{connection: connection, outcomes: map[string]int{}}
	switch scenario {
	case "sequence":
		for range count {
			client.call(ctx, "Echo")
		}
	case "burst":
		var calls sync.WaitGroup
		for range count {
			calls.Go(func() { client.call(ctx, "Delay") })
		}
		calls.Wait()
	case "stream":
		client.record(client.stream(ctx, count, func() {}))
	case "cancel":
		client.record(client.stream(ctx, count, func() { client.cancelledCall(ctx) }))
	default:
		return fmt.Errorf("unknown scenario %q", scenario)
	}
	return json.NewEncoder(os.Stdout).Encode(client.outcomes)
}

func (client *peerClient) record(err error) {
	client.lock.Lock()
	defer client.lock.Unlock()
	client.outcomes[fmt.Sprintf("grpc-status %d", status.Code(err))]++
}

func (client *peerClient) call(ctx context.Context, name string) {
	client.record(client.connection.Invoke(ctx, "/test.Peer/"+name, &emptypb.Empty{}, &emptypb.Empty{}))
}

func (client *peerClient) cancelledCall(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	time.AfterFunc(cancelAfter, cancel)
	client.call(ctx, "Hang")
}

// stream has messages echoed one at a time, and calls between after each.
func (client *peerClient) stream(ctx context.Context, messages int, between func()) error {
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := client.connection.NewStream(ctx, both, "/test.Peer/Echo")
	if err != nil {
		return err
	}
	for range messages {
		// RecvMsg reports why a send failed.
		_ = stream.SendMsg(&emptypb.Empty{})
		if err := stream.RecvMsg(&emptypb.Empty{}); err != nil {
			return err
		}
		between()
	}
	_ = stream.CloseSend()
	if err := stream.RecvMsg(&emptypb.Empty{}); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
