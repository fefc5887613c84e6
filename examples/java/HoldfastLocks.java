// Holdfast's named locks for Java. Copy this file; it needs grpc-netty, grpc-protobuf, grpc-stub and the stubs of locks.proto.
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import holdfast.v1.LocksGrpc;
import holdfast.v1.LocksProto.*;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.Status.Code;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.GrpcSslContexts;
import io.grpc.netty.NettyChannelBuilder;
import io.netty.handler.ssl.SslContext;
import java.io.File;
import java.time.Duration;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import java.util.logging.Logger;

/** A client of the cluster. Threads may share it. */
public final class HoldfastLocks {
  // A silent host gives no error, so every call has this deadline, and then goes to the next node on a new connection.
  private static final long ATTEMPT_MS = 1_000;
  // While all nodes fail, the deadline grows up to this multiple, since a slow connection may need it.
  private static final int SLOWNESS_MAX = 5;
  private static final long PAUSE_MS = 50;
  // `observe` gives up after so long without a node that has a quorum.
  private static final long PATIENCE_MS = 30_000;
  private static final Set<Code> ELSEWHERE =
      EnumSet.of(Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED, Code.INTERNAL, Code.UNKNOWN);
  private static final Logger LOG = Logger.getLogger("holdfast");

  private final List<String> nodes;
  private final Callable<SslContext> readTls;
  private final String serverName;
  private SslContext tls;
  private int turn;
  private volatile int failures;
  private volatile ManagedChannel channel;

  /** Takes the nodes as "host:port". `readTls` is called at each dial; if it is null, the connections are plain. */
  public HoldfastLocks(List<String> nodes, Callable<SslContext> readTls, String serverName) throws Exception {
    this.nodes = nodes;
    this.readTls = readTls;
    this.serverName = serverName;
    if (readTls != null) tls = readTls.call();
    channel = dial();
  }

  /** Reads HOLDFAST_ENDPOINTS, and for TLS the files in HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY. */
  public static HoldfastLocks fromEnvironment() throws Exception {
    var env = System.getenv();
    var nodes = List.of(env.getOrDefault("HOLDFAST_ENDPOINTS", "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403").split(","));
    if (env.getOrDefault("HOLDFAST_TLS_CA", "").isEmpty()) return new HoldfastLocks(nodes, null, null);
    Callable<SslContext> readTls = () -> GrpcSslContexts.forClient()
        .trustManager(new File(env.get("HOLDFAST_TLS_CA")))
        .keyManager(new File(env.get("HOLDFAST_TLS_CERT")), new File(env.get("HOLDFAST_TLS_KEY")))
        .build();
    return new HoldfastLocks(nodes, readTls, env.get("HOLDFAST_TLS_NAME"));
  }

  /** Waits for the lock, which outlives this program by `timeout`. */
  public Lock lock(String name, String value, Duration timeout) throws InterruptedException {
    if (timeout.toMillis() < 1_000 || timeout.toMillis() > 300_000)
      throw new IllegalArgumentException("timeout is " + timeout + ", and must be from 1 to 300 seconds");
    while (true) {
      var lock = new Lock(name, timeout.toMillis());
      var isHeld = false;
      try {
        isHeld = lock.acquire(value);
        if (isHeld) return lock;
      } finally {
        if (!isHeld) lock.close();
      }
    }
  }

  /** Calls `changed` with the holder, or with null, and then at each change, until the thread is interrupted. */
  public void observe(String name, Consumer<ObserveReply> changed) throws InterruptedException {
    ObserveReply last = null;
    for (long heardAt = nowMs(); !Thread.interrupted(); ) {
      var node = channel;
      var hasReplied = false;
      try {
        var holders = stub(node, 2 * attemptMs()).observe(ObserveRequest.newBuilder().setName(name).build());
        while (holders.hasNext()) {
          var holder = holders.next();
          hasReplied = true;
          failures = 0;
          if (!holder.equals(last)) changed.accept(holder.getToken() == 0 ? null : holder);
          last = holder;
          heardAt = nowMs();
        }
      } catch (StatusRuntimeException error) {
        if (nowMs() - heardAt > PATIENCE_MS) throw error;
        if (!hasReplied) failed(node, error);
      }
    }
    throw new InterruptedException();
  }

  private ManagedChannel dial() {
    var builder = NettyChannelBuilder.forTarget(nodes.get(turn)).proxyDetector(address -> null);
    if (serverName != null && !serverName.isEmpty()) builder.overrideAuthority(serverName);
    return (tls == null ? builder.usePlaintext() : builder.sslContext(tls)).build();
  }

  /** Turns to the next node, or throws an error that every node would give. */
  private void failed(ManagedChannel node, StatusRuntimeException error) throws InterruptedException {
    if (!ELSEWHERE.contains(error.getStatus().getCode())) throw error;
    if (Thread.interrupted()) throw new InterruptedException();
    synchronized (this) {
      // Behind one address, only a new connection leads to another node.
      if (node == channel) {
        try {
          if (readTls != null) tls = readTls.call();
        } catch (Exception unreadable) {
          LOG.warning("keeping the former certificate: " + unreadable);
        }
        turn = (turn + 1) % nodes.size();
        channel = dial();
        node.shutdownNow();
        if (++failures == 10 * nodes.size()) LOG.warning("no node responds, still trying: " + error);
      }
    }
    Thread.sleep(PAUSE_MS);
  }

  private int slowness() {
    return Math.min(1 + failures / nodes.size(), SLOWNESS_MAX);
  }

  private long attemptMs() {
    return slowness() * ATTEMPT_MS;
  }

  private static LocksGrpc.LocksBlockingStub stub(ManagedChannel node, long deadlineMs) {
    return LocksGrpc.newBlockingStub(node).withDeadlineAfter(deadlineMs, MILLISECONDS);
  }

  private static long nowMs() {
    return Math.floorDiv(System.nanoTime(), 1_000_000);
  }

  /** A lock that this program holds. */
  public final class Lock implements AutoCloseable {
    /** `lost` is done before another client can get the lock, and `recalled` when an operator asks for it. */
    public final CompletableFuture<Void> lost = new CompletableFuture<>(), recalled = new CompletableFuture<>();

    private final String name, holder = UUID.randomUUID().toString();
    private final long timeoutMs;
    private volatile long token, validUntilMs = nowMs();

    private Lock(String name, long timeoutMs) {
      this.name = name;
      this.timeoutMs = timeoutMs;
    }

    /** A fencing token. */
    public long token() {
      return token;
    }

    /** Asks the clock, so it is also right when the program wakes up from a pause. */
    public boolean held() {
      return nowMs() < validUntilMs && !lost.isDone();
    }

    /** Releases the lock. It tries each node, and at least three times. Without a cluster the lock is left to its timeout. */
    @Override
    public void close() {
      lost.complete(null);
      var request = ReleaseRequest.newBuilder().setName(name).setHolder(holder).build();
      // An interrupted thread could make no call.
      var wasInterrupted = Thread.interrupted();
      try {
        for (var tries = Math.max(3, nodes.size()); tries > 0; tries--) {
          var node = channel;
          try {
            stub(node, ATTEMPT_MS).release(request);
            return;
          } catch (StatusRuntimeException error) {
            if (!ELSEWHERE.contains(error.getStatus().getCode())) return;
            failed(node, error);
          }
        }
      } catch (InterruptedException again) {
        wasInterrupted = true;
      } finally {
        if (wasInterrupted) Thread.currentThread().interrupt();
      }
    }

    /** False: this holder has ended before the program could use the lock. */
    private boolean acquire(String value) throws InterruptedException {
      var request = AcquireRequest.newBuilder().setName(name).setHolder(holder).setValue(value).setTimeoutMs((int) timeoutMs);
      while (!held()) {
        var node = channel;
        try {
          if (token == 0) token = await(node, request.build());
          if (!renew(node, attemptMs())) return false;
        } catch (StatusRuntimeException error) {
          if (error.getStatus().getCode() == Code.FAILED_PRECONDITION) return false;
          failed(node, error);
        }
      }
      var keeper = new Thread(this::keep, "holdfast lock " + name);
      keeper.setDaemon(true);
      keeper.start();
      return true;
    }

    /** The Acquire has no deadline, or the waiter would leave the queue. Renewals beside it show whether the node is alive. */
    private long await(ManagedChannel node, AcquireRequest request) throws InterruptedException {
      var call = LocksGrpc.newFutureStub(node).acquire(request);
      try {
        while (true) {
          try {
            return call.get(ATTEMPT_MS, MILLISECONDS).getToken();
          } catch (TimeoutException waits) {
            renew(node, attemptMs());
          }
        }
      } catch (ExecutionException error) {
        throw Status.fromThrowable(error).asRuntimeException();
      } finally {
        call.cancel(true);
      }
    }

    /** False: this holder does not have the lock. */
    private boolean renew(ManagedChannel node, long deadlineMs) {
      var sentMs = nowMs();
      RenewReply reply = null;
      try {
        reply = stub(node, deadlineMs).renew(RenewRequest.newBuilder().setName(name).setHolder(holder).setToken(token).build());
      } catch (StatusRuntimeException error) {
        if (error.getStatus().getCode() != Code.NOT_FOUND) throw error;
      }
      failures = 0;
      // Without its token the holder still waits for its Acquire.
      if (reply == null || token == 0) return false;
      validUntilMs = sentMs + reply.getValidMs();
      if (reply.getRecalled()) recalled.complete(null);
      return true;
    }

    private void keep() {
      var everyMs = Math.min(timeoutMs / 10, ATTEMPT_MS);
      try {
        for (var pauseMs = everyMs; ; ) {
          Thread.sleep(Math.max(0, Math.min(pauseMs, validUntilMs - nowMs())));
          if (!held()) return;
          var node = channel;
          try {
            if (!renew(node, Math.min(slowness() * Math.min(ATTEMPT_MS, timeoutMs / 4), validUntilMs - nowMs()))) return;
            pauseMs = everyMs;
          } catch (StatusRuntimeException error) {
            if (held()) failed(node, error);
            pauseMs = 0;
          }
        }
      } catch (InterruptedException ended) {
        Thread.currentThread().interrupt();
      } finally {
        lost.complete(null);
      }
    }
  }
}
