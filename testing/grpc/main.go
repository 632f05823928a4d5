// Command grpc serves gRPC's interoperability test service, with reflection, and the services of bench.go and peer.go. With
// -call it is a client of the last. Its module also pins two clients: the interoperability client and grpcurl.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/interop"
	"google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/reflection"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:0", "the server's address")
	certificate := flag.String("certificate", "", "file of the certificate; without one it serves in clear")
	key := flag.String("key", "", "file of its key")
	maxStreams := flag.Uint("max-streams", 0, "the server's limit on concurrent streams; 0 means none")
	address := flag.String("call", "", "be a client of this address")
	scenario := flag.String("scenario", "", "sequence, burst, stream or cancel")
	count := flag.Int("count", 1, "the scenario's number of calls or messages")
	flag.Parse()
	if *address != "" {
		if err := runScenario(*address, *scenario, *count); err != nil {
			log.Fatal(err)
		}
		return
	}
	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		log.Fatal(err)
	}
	options := []grpc.ServerOption{grpc.MaxConcurrentStreams(uint32(*maxStreams))}
	if *certificate != "" {
		pair, err := credentials.NewServerTLSFromFile(*certificate, *key)
		if err != nil {
			log.Fatal(err)
		}
		options = append(options, grpc.Creds(pair))
	}
	server := grpc.NewServer(options...)
	grpc_testing.RegisterTestServiceServer(server, interop.NewTestServer())
	server.RegisterService(&peerService, nil)
	server.RegisterService(&benchService, nil)
	reflection.Register(server)
	fmt.Println(listener.Addr())
	log.Fatal(server.Serve(listener))
}
