// What leader.go needs of gRPC and of the standard library.
package main

import (
	"crypto/rand"
	_ "embed"
	"encoding/hex"
	"log"
	"os"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	pb "holdfast/v1"
)

//go:embed locks.json
var retries string

// connect returns a client that spreads its calls, and their retries, over the nodes in NODES.
func connect() pb.LocksClient {
	list := os.Getenv("NODES")
	if list == "" {
		list = "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"
	}
	var state resolver.State
	for _, address := range strings.Split(list, ",") {
		state.Addresses = append(state.Addresses, resolver.Address{Addr: address})
	}
	nodes := manual.NewBuilderWithScheme("nodes")
	nodes.InitialState(state)
	return pb.NewLocksClient(must(grpc.Dial("nodes:///holdfast",
		grpc.WithResolvers(nodes), grpc.WithInsecure(), grpc.WithDefaultServiceConfig(retries))))
}

func randomID() string {
	id := make([]byte, 16)
	must(rand.Read(id))
	return hex.EncodeToString(id)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
