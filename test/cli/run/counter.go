// A gRPC server that knows nothing of Holdfast, and its client. The server reads a room's count from its file once, and trusts its
// memory from then on. With the argument HOST:PORT it is a client, which adds one for each line of its input and prints the count.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

var mutex sync.Mutex
var counts = map[string]int{}

func add(_ interface{}, ctx context.Context, decode func(interface{}) error, _ grpc.UnaryServerInterceptor) (interface{}, error) {
	var by wrapperspb.Int64Value
	if err := decode(&by); err != nil {
		return nil, err
	}
	headers, _ := metadata.FromIncomingContext(ctx)
	room := headers.Get("room")[0]
	mutex.Lock()
	defer mutex.Unlock()
	if _, isKnown := counts[room]; !isKnown {
		text, _ := os.ReadFile(room)
		counts[room], _ = strconv.Atoi(string(text))
	}
	counts[room] += int(by.Value)
	if err := os.WriteFile(room+".new", []byte(strconv.Itoa(counts[room])), 0o600); err != nil {
		return nil, err
	}
	return wrapperspb.Int64(int64(counts[room])), os.Rename(room+".new", room)
}

func main() {
	if len(os.Args) == 1 {
		listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
		if err != nil {
			panic(err)
		}
		server := grpc.NewServer()
		methods := []grpc.MethodDesc{{MethodName: "Add", Handler: add}}
		server.RegisterService(&grpc.ServiceDesc{ServiceName: "Counter", HandlerType: (*interface{})(nil), Methods: methods}, struct{}{})
		panic(server.Serve(listener))
	}
	connection, _ := grpc.Dial(os.Args[1], grpc.WithInsecure(), grpc.WithBackoffMaxDelay(200*time.Millisecond))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(context.Background(), "room", "a"), 5*time.Second)
		var count wrapperspb.Int64Value
		if err := connection.Invoke(ctx, "/Counter/Add", wrapperspb.Int64(1), &count); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println(count.Value)
		}
		cancel()
	}
}
