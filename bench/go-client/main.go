// The client of etcd and of Holdfast, on generated stubs and the defaults of grpc-go. It reads a job from each line of its input,
// and prints the job's operations a second. Its clients are spread over the nodes, and share one connection and one stream to each.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	pb "holdfast.internal/go/v1"
)

type job struct {
	Work        string
	Nodes       []string
	Clients, Ms int
}

var (
	ctx   = context.Background()
	value = make([]byte, 100)
	kept  = map[string]any{}
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// once keeps what it has made for all later jobs.
func once[T any](name string, create func() T) T {
	if kept[name] == nil {
		kept[name] = create()
	}
	return kept[name].(T)
}

// stream numbers the requests of many callers, and gives each its reply. A failure ends the program.
type stream[Request, Reply any] struct {
	sending sync.Mutex
	number  uint64
	waiting sync.Map
	send    func(number uint64, request *Request) error
}

func (s *stream[Request, Reply]) ask(request *Request) chan *Reply {
	reply := make(chan *Reply, 1)
	s.sending.Lock()
	defer s.sending.Unlock()
	s.number++
	s.waiting.Store(s.number, reply)
	check(s.send(s.number, request))
	return reply
}

func (s *stream[Request, Reply]) deliver(number uint64, reply *Reply, failure string) {
	if failure != "" {
		log.Fatal(failure)
	}
	if waiter, ok := s.waiting.LoadAndDelete(number); ok {
		waiter.(chan *Reply) <- reply
	}
}

func lockStream(node *grpc.ClientConn) *stream[pb.LocksRequest, pb.LocksReply] {
	call, s := must(pb.NewLocksClient(node).Stream(ctx)), &stream[pb.LocksRequest, pb.LocksReply]{}
	s.send = func(number uint64, request *pb.LocksRequest) error { request.Id = number; return call.Send(request) }
	go func() {
		for {
			reply := must(call.Recv())
			s.deliver(reply.Id, reply, reply.GetFailure().GetMessage())
		}
	}()
	return s
}

func keyStream(node *grpc.ClientConn) *stream[pb.KeysRequest, pb.KeysReply] {
	call, s := must(pb.NewKeysClient(node).Serve(ctx)), &stream[pb.KeysRequest, pb.KeysReply]{}
	s.send = func(number uint64, request *pb.KeysRequest) error { request.Number = number; return call.Send(request) }
	s.ask(&pb.KeysRequest{Body: &pb.KeysRequest_Join{Join: &pb.JoinRequest{Group: "go", Server: "go-" + node.Target()}}})
	go func() {
		for {
			reply := must(call.Recv())
			s.deliver(reply.Number, reply, reply.GetFailure().GetMessage())
		}
	}()
	go func() {
		for range time.Tick(2 * time.Second) {
			s.ask(&pb.KeysRequest{Body: &pb.KeysRequest_Renew{Renew: &pb.RenewLeaseRequest{}}})
		}
	}()
	return s
}

func newHolder() string {
	return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
}

// operation returns what one client does again and again, under a name of its own.
func operation(work, name string, node *grpc.ClientConn) func() {
	switch work {
	case "etcd lock":
		lease := &Granted{}
		check(node.Invoke(ctx, "/etcdserverpb.Lease/LeaseGrant", &Lease{Seconds: 3600}, lease))
		return func() {
			held := &Locked{}
			check(node.Invoke(ctx, "/v3lockpb.Lock/Lock", &Lock{Name: []byte(name), Lease: lease.Id}, held))
			check(node.Invoke(ctx, "/v3lockpb.Lock/Unlock", &Unlock{Key: held.Key}, &Done{}))
		}
	case "etcd put":
		return func() {
			check(node.Invoke(ctx, "/etcdserverpb.KV/Put", &Put{Key: []byte(name), Value: value}, &Done{}))
		}
	case "unary":
		locks := pb.NewLocksClient(node)
		return func() {
			holder := newHolder()
			must(locks.Acquire(ctx, &pb.AcquireRequest{Name: name, Holder: holder}))
			must(locks.Release(ctx, &pb.ReleaseRequest{Name: name, Holder: holder}))
		}
	case "awaited", "not awaited":
		s := once("locks at "+node.Target(), func() *stream[pb.LocksRequest, pb.LocksReply] { return lockStream(node) })
		return func() {
			holder := newHolder()
			<-s.ask(&pb.LocksRequest{Call: &pb.LocksRequest_Acquire{Acquire: &pb.AcquireRequest{Name: name, Holder: holder}}})
			released := s.ask(&pb.LocksRequest{Call: &pb.LocksRequest_Release{Release: &pb.ReleaseRequest{Name: name, Holder: holder}}})
			if work == "awaited" {
				<-released
			}
		}
	case "update":
		s := once("keys at "+node.Target(), func() *stream[pb.KeysRequest, pb.KeysReply] { return keyStream(node) })
		epoch := (<-s.ask(&pb.KeysRequest{Body: &pb.KeysRequest_Claim{Claim: &pb.ClaimRequest{Key: name}}})).GetClaim().Epoch
		return func() {
			puts := []*pb.Entry{{Name: "value", Value: &pb.Entry_Data{Data: value}}}
			<-s.ask(&pb.KeysRequest{Body: &pb.KeysRequest_Update{Update: &pb.UpdateRequest{Key: name, Epoch: epoch, Puts: puts}}})
		}
	}
	log.Fatalf("there is no work %q", work)
	return nil
}

func run(j job) float64 {
	operations := make([]func(), j.Clients)
	for i := range operations {
		address, name := j.Nodes[i%len(j.Nodes)], fmt.Sprint("go/", j.Work, "-", i)
		node := once(address, func() *grpc.ClientConn { return must(grpc.Dial(address, grpc.WithInsecure(), grpc.WithNoProxy())) })
		operations[i] = once(name, func() func() { return operation(j.Work, name, node) })
	}
	var clients sync.WaitGroup
	var done atomic.Int64
	began := time.Now()
	for _, operate := range operations {
		clients.Add(1)
		go func(operate func()) {
			defer clients.Done()
			for ; time.Since(began) < time.Duration(j.Ms)*time.Millisecond; done.Add(1) {
				operate()
			}
		}(operate)
	}
	clients.Wait()
	return float64(done.Load()) / time.Since(began).Seconds()
}

func main() {
	rand.Seed(time.Now().UnixNano())
	for jobs := json.NewDecoder(os.Stdin); jobs.More(); {
		var j job
		check(jobs.Decode(&j))
		fmt.Println(run(j))
	}
}
