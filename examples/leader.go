// A leader, and only one, beside those in other languages. docs/coding/protocol.md says how to run it.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	pb "holdfast/v1"
)

func main() {
	locks, holder := connect(), randomID()
	token := must(locks.Acquire(context.Background(), &pb.AcquireRequest{Name: "leader", Holder: holder, TimeoutMs: 3000})).Token
	for {
		// It works for a third of the time that it may count on, and ends with an error once a renewal fails.
		sent := time.Now()
		call, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		valid := time.Duration(must(locks.Renew(call, &pb.RenewRequest{Name: "leader", Holder: holder, Token: token})).ValidMs) * time.Millisecond
		cancel()
		for ; time.Since(sent) < valid/3; time.Sleep(50 * time.Millisecond) {
			fmt.Println(os.Args[1], token)
		}
	}
}
