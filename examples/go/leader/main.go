// A leader, and only one, beside those in other languages. docs/coding/python-and-go.md says how to run it.
package main

import ("context"; "fmt"; "os"; "time"; "holdfast.internal/go/locks")

func main() {
	lock := locks.Must(locks.Must(locks.FromEnvironment()).Lock(context.Background(), "leader", os.Args[1], 10*time.Second))
	defer lock.Release()
	for ; lock.Held() && lock.Recalled.Err() == nil; time.Sleep(50 * time.Millisecond) {
		fmt.Println(os.Args[1], lock.Token)
	}
	if !lock.Held() {
		os.Exit(75)
	}
}
