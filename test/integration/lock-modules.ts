/** A program on each language's module for locks. `hold NAME` prints what happens to its lock, and `observe NAME` each holder. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { commandsWith, PYTHON, shellIn } from "./leader-programs.js";

const IN_PYTHON = `import sys, time
from holdfast_locks import Locks
locks, (task, name) = Locks.from_environment(), sys.argv[1:]
if task == "observe":
    for holder in locks.observe(name):
        print(holder.value if holder else "nobody", flush=True)
with locks.lock(name, value="module", timeout=10) as lock:
    print("held", flush=True)
    while not lock.lost.is_set() and not lock.recalled.is_set():
        time.sleep(0.02)
    print("recalled" if lock.held() else "lost", flush=True)`;

const IN_GO = `package main
import ("context"; "fmt"; "log"; "os"; "time"; "holdfast.internal/go/locks"; pb "holdfast.internal/go/v1")
func main() {
  client := locks.Must(locks.FromEnvironment())
  if os.Args[1] == "observe" {
    log.Fatal(client.Observe(context.Background(), os.Args[2], func(holder *pb.ObserveReply) {
      if holder == nil { fmt.Println("nobody") } else { fmt.Println(holder.Value) }
    }))
  }
  lock := locks.Must(client.Lock(context.Background(), os.Args[2], "module", 10*time.Second))
  defer lock.Release()
  fmt.Println("held")
  select { case <-lock.Lost.Done(): case <-lock.Recalled.Done(): }
  if lock.Held() { fmt.Println("recalled") } else { fmt.Println("lost") }
}`;

const IN_JAVA = `public class Driver {
  public static void main(String[] args) throws Exception {
    var locks = HoldfastLocks.fromEnvironment();
    if (args[0].equals("observe"))
      locks.observe(args[1], holder -> System.out.println(holder == null ? "nobody" : holder.getValue()));
    try (var lock = locks.lock(args[1], "module", java.time.Duration.ofSeconds(10))) {
      System.out.println("held");
      java.util.concurrent.CompletableFuture.anyOf(lock.lost, lock.recalled).join();
      System.out.println(lock.held() ? "recalled" : "lost");
    }
  }
}`;

export const LANGUAGES = ["python", "go", "java"] as const;
export type Language = (typeof LANGUAGES)[number];

/** After `buildLeaders`. Returns the command of each, for that directory. */
export async function buildDrivers(directory: string): Promise<Record<Language, string[]>> {
  const at = (path: string) => join(directory, path);
  mkdirSync(at("examples/go/driver"));
  writeFileSync(at("examples/go/driver/main.go"), IN_GO);
  writeFileSync(at("examples/driver.py"), IN_PYTHON);
  writeFileSync(at("examples/java/Driver.java"), IN_JAVA);
  const { stdout } = await shellIn(
    directory,
    `${commandsWith("javac")}\n(cd examples/go && go build -o ../../driver ./driver)\necho "$CLASSPATH"`,
  );
  return {
    python: [PYTHON, at("examples/driver.py")],
    go: [at("driver")],
    // One compiler and one collector's thread let it start beside the others.
    java: ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", stdout.trim(), "Driver"],
  };
}
