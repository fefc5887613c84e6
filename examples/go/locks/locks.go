// Package locks takes Holdfast's named locks. It needs google.golang.org/grpc and the stubs of locks.proto.
package locks

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	pb "holdfast.internal/go/v1"
)

const (
	// A silent host gives no error, so every call has this deadline, and then goes to the next node on a new connection.
	attempt = time.Second
	// While all nodes fail, the deadline grows up to this multiple, since a slow connection may need it.
	slownessMax = 5
	pause       = 50 * time.Millisecond
	// Observe gives up after so long without a node that has a quorum.
	patience = 30 * time.Second
)

// Locks is a client of the cluster. Goroutines may share it.
type Locks struct {
	nodes      []string
	readTLS    func() (*tls.Config, error)
	failures   atomic.Int64
	connection atomic.Pointer[grpc.ClientConn]
	// The mutex guards the dials, and these two.
	mutex    sync.Mutex
	turn     int
	security grpc.DialOption
}

// Connect takes the nodes as "host:port". It calls readTLS at each dial. If that is nil, the connections are plain.
func Connect(nodes []string, readTLS func() (*tls.Config, error)) (*Locks, error) {
	locks := &Locks{nodes: nodes, readTLS: readTLS, security: grpc.WithInsecure()}
	if err := locks.readSecurity(); err != nil {
		return nil, err
	}
	return locks, locks.dial()
}

func (locks *Locks) readSecurity() error {
	if locks.readTLS == nil {
		return nil
	}
	config, err := locks.readTLS()
	if err == nil {
		locks.security = grpc.WithTransportCredentials(credentials.NewTLS(config))
	}
	return err
}

func (locks *Locks) dial() error {
	connection, err := grpc.Dial(locks.nodes[locks.turn], locks.security, grpc.WithNoProxy())
	if err != nil {
		return err
	}
	if former := locks.connection.Swap(connection); former != nil {
		former.Close()
	}
	return nil
}

// failed turns to the next node. Behind one address, only a new connection leads to another.
func (locks *Locks) failed(connection *grpc.ClientConn, cause error) {
	locks.mutex.Lock()
	defer locks.mutex.Unlock()
	if connection != locks.connection.Load() {
		return
	}
	if err := locks.readSecurity(); err != nil {
		log.Printf("holdfast: keeping the former certificate: %v", err)
	}
	locks.turn = (locks.turn + 1) % len(locks.nodes)
	if err := locks.dial(); err != nil {
		cause = err
	}
	if locks.failures.Add(1) == 10*int64(len(locks.nodes)) {
		log.Printf("holdfast: no node responds, still trying: %v", cause)
	}
}

// slowed gives a deadline more time while all nodes fail.
func (locks *Locks) slowed(deadline time.Duration) time.Duration {
	rounds := locks.failures.Load() / int64(len(locks.nodes))
	return shorter(time.Duration(1+rounds)*deadline, slownessMax*deadline)
}

// FromEnvironment reads HOLDFAST_ENDPOINTS, and for TLS the files in HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY.
func FromEnvironment() (*Locks, error) {
	nodes := strings.Split(os.Getenv("HOLDFAST_ENDPOINTS"), ",")
	if nodes[0] == "" {
		nodes = []string{"127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403"}
	}
	if os.Getenv("HOLDFAST_TLS_CA") == "" {
		return Connect(nodes, nil)
	}
	return Connect(nodes, readEnvironmentTLS)
}

func readEnvironmentTLS() (*tls.Config, error) {
	authority, err := os.ReadFile(os.Getenv("HOLDFAST_TLS_CA"))
	if err != nil {
		return nil, err
	}
	own, err := tls.LoadX509KeyPair(os.Getenv("HOLDFAST_TLS_CERT"), os.Getenv("HOLDFAST_TLS_KEY"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}, ServerName: os.Getenv("HOLDFAST_TLS_NAME")}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config, nil
}

// anyNode makes a call at one node after the other, until one has a response or ctx is done.
func (locks *Locks) anyNode(ctx context.Context, call func(pb.LocksClient) error) error {
	for {
		connection := locks.connection.Load()
		err := call(pb.NewLocksClient(connection))
		switch status.Code(err) {
		case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Internal, codes.Unknown:
		default:
			locks.failures.Store(0)
			return err
		}
		// A caller that has given up is no reason to disturb the others.
		if ctx.Err() != nil {
			return err
		}
		locks.failed(connection, err)
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// Observe calls changed with the holder, or with nil, and then at each change, until ctx is done.
func (locks *Locks) Observe(ctx context.Context, name string, changed func(*pb.ObserveReply)) error {
	var last *pb.ObserveReply
	for ctx.Err() == nil {
		search, endSearch := context.WithTimeout(ctx, patience)
		err := locks.anyNode(search, func(node pb.LocksClient) error {
			call, cancel := context.WithTimeout(ctx, locks.slowed(2*attempt))
			defer cancel()
			stream, err := node.Observe(call, &pb.ObserveRequest{Name: name})
			for hasReplied := false; err == nil; hasReplied = true {
				var holder *pb.ObserveReply
				if holder, err = stream.Recv(); err != nil && hasReplied {
					return nil
				}
				if err != nil || last != nil && last.Token == holder.Token && last.Value == holder.Value {
					continue
				}
				if last = holder; holder.Token == 0 {
					holder = nil
				}
				changed(holder)
			}
			return err
		})
		endSearch()
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return ctx.Err()
}

// Lock is a lock that this program holds.
type Lock struct {
	// Token is a fencing token.
	Token uint64
	// Lost is done before another client can get the lock, and Recalled when an operator asks for it.
	Lost, Recalled context.Context
	lose, recall   context.CancelFunc
	locks          *Locks
	name, holder   string
	validUntil     atomic.Pointer[time.Time]
}

// Lock waits for the lock, which outlives this program by timeout.
func (locks *Locks) Lock(ctx context.Context, name, value string, timeout time.Duration) (*Lock, error) {
	for {
		id := make([]byte, 16)
		Must(rand.Read(id))
		lock := &Lock{locks: locks, name: name, holder: hex.EncodeToString(id)}
		lock.Lost, lock.lose = context.WithCancel(context.Background())
		lock.Recalled, lock.recall = context.WithCancel(context.Background())
		request := &pb.AcquireRequest{Name: name, Holder: lock.holder, Value: value, TimeoutMs: uint32(timeout.Milliseconds())}
		err := locks.anyNode(ctx, func(node pb.LocksClient) error { return lock.wait(ctx, node, request) })
		if err == nil {
			err = locks.anyNode(ctx, func(node pb.LocksClient) error { return lock.renew(ctx, node, attempt) })
		}
		if err == nil {
			go lock.keep(timeout)
			return lock, nil
		}
		lock.Release()
		// With these two, this holder has ended before the program could use the lock.
		if code := status.Code(err); code != codes.NotFound && code != codes.FailedPrecondition {
			return nil, err
		}
	}
}

// Held asks the clock, so it is also right when the program wakes up from a pause.
func (lock *Lock) Held() bool {
	return time.Now().Before(*lock.validUntil.Load()) && lock.Lost.Err() == nil
}

// Release tries each node, and at least three times. Without a cluster the lock is left to its timeout.
func (lock *Lock) Release() {
	lock.lose()
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(len(lock.locks.nodes)+2)*attempt)
	defer cancel()
	_ = lock.locks.anyNode(ctx, func(node pb.LocksClient) error {
		call, cancel := context.WithTimeout(ctx, attempt)
		defer cancel()
		_, err := node.Release(call, &pb.ReleaseRequest{Name: lock.name, Holder: lock.holder})
		return err
	})
}

// wait gives its Acquire no deadline, or the waiter would leave the queue. Renewals beside it show whether the node is alive.
func (lock *Lock) wait(ctx context.Context, node pb.LocksClient, request *pb.AcquireRequest) error {
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	var reply *pb.AcquireReply
	ended := make(chan error, 1)
	go func() {
		var err error
		reply, err = node.Acquire(call, request)
		ended <- err
	}()
	for {
		select {
		case err := <-ended:
			lock.Token = reply.GetToken()
			return err
		case <-time.After(attempt):
			if err := lock.renew(call, node, attempt); err != nil && status.Code(err) != codes.NotFound {
				return err
			}
		}
	}
}

func (lock *Lock) renew(ctx context.Context, node pb.LocksClient, deadline time.Duration) error {
	sent := time.Now()
	call, cancel := context.WithTimeout(ctx, lock.locks.slowed(deadline))
	defer cancel()
	reply, err := node.Renew(call, &pb.RenewRequest{Name: lock.name, Holder: lock.holder, Token: lock.Token})
	if status.Code(err) == codes.NotFound {
		lock.locks.failures.Store(0)
	}
	if err != nil {
		return err
	}
	until := sent.Add(time.Duration(reply.ValidMs) * time.Millisecond)
	lock.validUntil.Store(&until)
	if reply.Recalled {
		lock.recall()
	}
	return nil
}

func (lock *Lock) keep(timeout time.Duration) {
	defer lock.lose()
	for err := error(nil); err == nil; {
		time.Sleep(shorter(shorter(timeout/10, attempt), time.Until(*lock.validUntil.Load())))
		valid, cancel := context.WithDeadline(lock.Lost, *lock.validUntil.Load())
		if err = valid.Err(); err == nil {
			err = lock.locks.anyNode(valid, func(node pb.LocksClient) error {
				return lock.renew(valid, node, shorter(timeout/4, attempt))
			})
		}
		cancel()
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// Must ends the program at an error.
func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
