// A leader, and only one, beside those in other languages. docs/coding/python-and-go.md says how to run it.
import java.time.Duration;

public class Leader {
  public static void main(String[] args) throws Exception {
    try (var lock = HoldfastLocks.fromEnvironment().lock("leader", args[0], Duration.ofSeconds(10))) {
      for (; lock.held() && !lock.recalled.isDone(); Thread.sleep(50)) System.out.println(args[0] + " " + lock.token());
      if (!lock.held()) System.exit(75);
    }
  }
}
