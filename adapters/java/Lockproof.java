import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * Lockproof's adapter kit for Java: makes a lock library testable by locksim.
 *
 * <pre>{@code
 * public class Adapter extends Lockproof<RLock> {
 *   RedissonClient client;
 *
 *   protected void connect() {
 *     var config = new Config().setLockWatchdogTimeout(env.ttl.toMillis());
 *     config.useSingleServer().setAddress("redis://" + env.address);
 *     client = Redisson.create(config);
 *   }
 *
 *   protected RLock tryAcquire(Call call) {
 *     var lock = client.getLock(call.key);
 *     return lock.tryLock() ? lock : null;
 *   }
 *
 *   protected void release(RLock lock) { lock.unlock(); }
 *
 *   public static void main(String[] args) { new Adapter().run(); }
 * }
 * }</pre>
 *
 * <p>Each client has one adapter. Override {@link #tryAcquire} and {@link #release}, and of the
 * rest what the library has; set the fields in the constructor. Each lease has a thread of its own, on which
 * it is acquired, tested and released. If an acquire is not granted, the next one is a retry by the same caller,
 * and runs on the same thread. An exception fails the call and leaves its outcome open; a release
 * that failed may be called again.
 *
 * <p>A process may host many clients. The kit calls {@code main} again for each. They would share static fields,
 * so an adapter with any but constants and loggers gets a process for each client, which is much slower.
 *
 * <p>The kit speaks the subject protocol (docs/reference/subject-protocol.md) on standard input and output, and sends
 * {@code System.out} to standard error. It needs Java 25 and nothing else.
 *
 * @param <L> a lock that is held: whatever {@link #release} needs
 */
public abstract class Lockproof<L> {
  private static final long CONNECT_EVERY_MS = 200; // between attempts to connect
  private static final int CONNECT_FAILURES = 3; // that an acquire waits through: clients that start together may collide once
  private static final long CHECK_LIMIT_MS = 5000; // for isValid: half of what the harness allows for an answer
  private static final long OPEN_LIMIT_MS = 5000; // for main to reach run again
  private static final long DROP_GRACE_MS = 1000; // for a dropped client's calls to end, before it is disconnected
  private static final long ROUNDING_NS = 1_000_000; // of a lease's length by a server that counts in milliseconds
  private static final int MESSAGE_LIMIT = 2000; // characters of an error, far below the limit of a line

  private static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);
  /** On a thread that calls main again: what gets its client. */
  private static final ThreadLocal<CompletableFuture<Lockproof<?>.Server>> OPENING = new ThreadLocal<>();

  static {
    System.setOut(System.err);
  }

  /** The library and its version, for reports. */
  protected String name = getClass().getSimpleName();
  /**
   * The kind of lease: "fixed" if it expires after {@code env.ttl}, "renewed" if it is renewed in the background,
   * "connection" if it lasts as long as the holder's connection or process, or "permanent" if it outlasts a crash
   * for good. Harm that follows from the kind of lease is a violation unless that is declared.
   */
  protected String lease;
  /** Set it if the library says that a lock belongs to a client, and does not exclude that client's threads. */
  protected boolean sharedByThreads;
  /** How far the wall clocks of two hosts may differ. Set it only if the library says that it needs synchronized clocks. */
  protected Duration maxClockSkew;
  /** Set it if the library calls back on a loss, and have it call {@link Call#lost}. */
  protected boolean lossCallback;
  /** Set it if the library has read locks, and look at {@link Call#shared}. */
  protected boolean shared;
  /** With shared and reenter, a writer's thread also calls tryAcquire for the read lock. Clear it if it must not. */
  protected boolean readInWrite = true;
  /** The number of holders that a semaphore admits. */
  protected int permits = 1;
  /** Set it if the server must remove keys that have not been written for {@code env.ttl}. */
  protected boolean needsExpiry;
  /** Clear it if each client needs its own process, as when the library has global settings. */
  protected boolean manyClients = true;
  /** The settings and the server, from {@link #connect} and {@link #promises} on. */
  protected volatile Env env;

  /** Connects to the server in {@link #env}. It is called again until it throws no exception. */
  protected void connect() throws Exception {}

  /** Tries once to acquire {@code call.key}. Returns the lock, or null if another client holds it. */
  protected abstract L tryAcquire(Call call) throws Exception;

  /**
   * Releases a lock. Throws {@link Lost} if the library says that it was no longer held. The thread is
   * interrupted when the caller gives up.
   */
  protected abstract void release(L lock) throws Exception;

  /**
   * Like {@link #tryAcquire}, but waits in the library's own way. Without it, the kit polls tryAcquire. The
   * thread is interrupted when the caller gives up. Null means that the library stopped waiting.
   */
  protected L acquire(Call call) throws Exception {
    throw new UnsupportedOperationException();
  }

  /**
   * The library's "do I still hold it?". True is a claim about now: if another client holds the lock then, that is
   * a violation whatever the fault. A mere flag that a background task sets belongs in the loss callback. A holder
   * that gets an exception or no answer does not use the lock.
   */
  protected boolean isValid(L lock) throws Exception {
    return true;
  }

  /** The time that the library says is left of the lease. It runs on any thread and must not block. */
  protected Duration remaining(L lock) {
    return null;
  }

  /** The fencing token, a positive number. */
  protected long token(L lock) throws Exception {
    return 0;
  }

  /** Acquires the lock again as its holder. Returns the inner lock, or null if it is refused. */
  protected L reenter(L lock, Call call) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Turns an exclusive lock into a shared one and returns that. After an exception, lock is released. */
  protected L downgrade(L lock, Call call) throws Exception {
    throw new UnsupportedOperationException();
  }

  /** Closes the client. Override it only if the library says that this releases its locks. */
  protected void close() throws Exception {}

  /**
   * Stops the library's threads and reconnection once the harness has cut this client off for good, even if
   * connect failed. It only saves CPU time, and is not tested.
   */
  protected void disconnect() throws Exception {}

  /** What the library promises beyond mutual exclusion, such as {@code Map.of("tokens", true)}. */
  protected Map<String, ?> promises() {
    return Map.of();
  }

  /** Serves the harness until standard input ends, and exits. */
  public final void run() {
    var server = new Server();
    if (OPENING.get() != null) {
      OPENING.get().complete(server);
      server.awaitDrop();
      throw new Dropped();
    }
    server.guard(new Host(server)::serve);
    Runtime.getRuntime().halt(0); // without the library's shutdown hooks, which may wait for the server
  }

  /** Throw it from release, reenter or downgrade if the library says that the lease was already over. */
  public static final class Lost extends Exception {
    private static final long serialVersionUID = 1;
  }

  /** The settings of a run, and how this client reaches the server. What does not apply is null. */
  public static final class Env {
    /** Configure the library with these where it allows that. */
    public final Duration ttl, renewEvery, pollEvery, requestTimeout;
    /** The error of a clock's rate, such as 0.01. */
    public final double maxClockDrift;
    /** This client's proxy, as host:port and in parts. No fault reaches a connection to any other address. */
    public final String address, host;
    public final int port;
    /** One proxy for each of several servers. */
    public final List<String> addresses;
    /** Shared by all clients if there is no server. */
    public final String directory;
    /** The bucket or table of this run, or a prefix for keys. */
    public final String namespace;
    /** Credentials, if the server needs them. */
    public final String user, password, token;
    public final Map<String, Object> tls;
    /** This client's number and name. */
    public final int client;
    public final String owner;

    @SuppressWarnings("unchecked")
    private Env(Json request) {
      Json settings = request.object("settings"), server = request.object("server");
      ttl = Duration.ofNanos(settings.number("ttl_ns"));
      renewEvery = Duration.ofNanos(settings.number("renew_every_ns"));
      pollEvery = Duration.ofNanos(settings.number("poll_every_ns"));
      requestTimeout = Duration.ofNanos(settings.number("request_timeout_ns"));
      maxClockDrift = settings.number("max_clock_drift_ppm") / 1e6;
      address = server.text("address");
      int colon = address == null ? -1 : address.lastIndexOf(':');
      host = colon < 0 ? null : address.substring(0, colon).replace("[", "").replace("]", "");
      port = colon < 0 ? 0 : Integer.parseInt(address.substring(colon + 1));
      addresses = (List<String>) server.getOrDefault("addresses", address == null ? List.of() : List.of(address));
      directory = server.text("directory");
      namespace = (String) server.getOrDefault("container", "");
      user = server.text("user");
      password = server.text("password");
      token = server.text("token");
      tls = (Json) server.get("tls");
      client = (int) request.number("client");
      owner = request.text("owner");
    }
  }

  /** One attempt to acquire a lock, and the hold that follows if it succeeds. */
  public final class Call {
    /** The lock's name. */
    public final String name;
    /** The name within {@code env.namespace}. Use it unless the namespace is a table or bucket. */
    public final String key;
    /** A read lock is wanted. */
    public final boolean shared;
    /** False if the lease should not be renewed in the background. */
    public final boolean renew;
    /** A unique name for the caller, which its retries keep. Pass it to a library that asks for an owner's ID. */
    public final String caller;

    private final Server server;
    // These two belong to the thread, which a read inside a write shares with the outer call.
    private final BlockingQueue<Action> jobs;
    private final List<Lease> leases;
    private volatile Long began, until, ifGranted;
    private boolean lost;
    private Lease released; // whose successful release has ended the hold

    private Call(Server server, Json request, Call outer) {
      this.server = server;
      jobs = outer == null ? new LinkedBlockingQueue<>() : outer.jobs;
      leases = outer == null ? new ArrayList<>() : outer.leases;
      name = request.text("lock");
      key = env.namespace.isEmpty() ? name : env.namespace + "-" + name;
      shared = request.is("shared");
      renew = !request.is("no_renewal");
      caller = outer == null ? request.text("caller") : outer.caller;
    }

    /**
     * Call it, on any thread, when the library reports a loss. A call after a successful release is a bug of the
     * library. If one event stands for both a release and a loss, stop listening to it before the release.
     */
    public void lost() {
      if (!lossCallback) {
        fatal("the adapter uses call.lost: set lossCallback = true");
      }
      server.signalLoss(this);
    }

    /**
     * Says, in tryAcquire, reenter or downgrade, that the server grants a lease of this length if the call
     * succeeds, so the holder stops in time. The lease counts from before the request, less a margin for clock drift.
     */
    public void validFor(Duration lease) {
      Long since = began;
      if (since == null) {
        fatal("outside tryAcquire, call.validFor needs since: when the request was sent");
      }
      ifGranted = end(lease, since);
    }

    /** Like {@link #validFor(Duration)}, for acquire and renewals: since is a System.nanoTime() from before the request. */
    public void validFor(Duration lease, long since) {
      until = end(lease, since);
    }

    private long end(Duration lease, long since) {
      return since + (long) (lease.toNanos() * (1 - env.maxClockDrift)) - ROUNDING_NS;
    }
  }

  private final class Lease {
    final long id;
    final Call call;
    final L lock;
    volatile boolean ending; // its release has begun, so isValid is not asked
    boolean denied; // isValid has said no, and may yet say yes again

    Lease(long id, Call call, L lock) {
      this.id = id;
      this.call = call;
      this.lock = lock;
    }
  }

  /** What isValid has said to a check. It has doubted the lease if it said no, failed, or took too long. */
  private enum Answer { NOT_ASKED, CONFIRMED, DOUBTED }

  /** A request that can be cancelled. */
  private static final class Waiter {
    private final CountDownLatch cancelled = new CountDownLatch(1);
    private Thread thread; // while it may be interrupted
    private volatile boolean releases;
    /** After an acquire that was not granted: the next acquire, or null if the thread is not needed for it. */
    private final CompletableFuture<Json> retry = new CompletableFuture<>();

    synchronized void cancel() {
      cancelled.countDown();
      if (thread != null) {
        thread.interrupt();
      }
    }

    /** Waits for at most nanos, and reports whether the request is cancelled. */
    boolean await(long nanos) throws InterruptedException {
      return cancelled.await(nanos, TimeUnit.NANOSECONDS);
    }

    synchronized void allowInterrupt() {
      thread = Thread.currentThread();
      if (cancelled.getCount() == 0) {
        thread.interrupt();
      }
    }

    /** Keeps an interrupt that came too late from failing the next call. */
    synchronized void forbidInterrupt() {
      thread = null;
      Thread.interrupted();
    }
  }

  /** Ends a further call of main, to which run must not return. */
  private static final class Dropped extends Error {
    private static final long serialVersionUID = 1;
  }

  /** Reads the requests, and hands each to the client of its channel. */
  private static final class Host {
    private final Map<Long, Lockproof<?>.Server> clients = new HashMap<>();
    private Method main; // null if it cannot be called again
    private String[] arguments;

    Host(Lockproof<?>.Server first) {
      clients.put(0L, first);
      try {
        findMain();
      } catch (ReflectiveOperationException | IOException | RuntimeException e) {
        main = null;
      }
    }

    private void findMain() throws ReflectiveOperationException, IOException {
      StackTraceElement[] stack = new Throwable().getStackTrace();
      Class<?> mainClass = Class.forName(stack[stack.length - 1].getClassName());
      String[] command = System.getProperty("sun.java.command").split(" ", 2);
      if (!command[0].equals(mainClass.getName()) && !command[0].endsWith(".jar")) {
        return; // a launcher has called main
      }
      // The property has the arguments joined by spaces, so only the command line shows where each ends.
      Path file = Path.of("/proc/self/cmdline");
      List<String> words = List.of(Files.exists(file)
          ? Files.readString(file).split("\0") : ProcessHandle.current().info().arguments().orElseThrow());
      int first = words.size();
      while (command.length > 1 && !String.join(" ", words.subList(first, words.size())).equals(command[1])) {
        first--;
      }
      arguments = words.subList(first, words.size()).toArray(new String[0]);
      main = mainClass.getMethod("main", String[].class);
      main.setAccessible(true);
    }

    void serve() throws Exception {
      var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
      for (String line; (line = in.readLine()) != null; ) {
        dispatch((Json) new Parser(line).value());
      }
    }

    private void dispatch(Json request) throws Exception {
      String type = request.text("type");
      long channel = request.number("channel");
      if (type.equals("init") && channel != 0) {
        clients.put(channel, open().get());
      }
      Lockproof<?>.Server client = clients.get(channel);
      if (client == null) {
        return; // dropped before its init
      }
      if (type.equals("drop")) {
        clients.remove(channel).drop();
      } else if (type.equals("describe")) {
        client.describe(request, canHostMany(client.adapter()));
      } else {
        client.dispatch(request);
      }
    }

    /** Calls main again, for a client with a new adapter. */
    private CompletableFuture<Lockproof<?>.Server> open() {
      var opening = new CompletableFuture<Lockproof<?>.Server>();
      new Thread(() -> {
        OPENING.set(opening);
        Exception cause = null;
        try {
          main.invoke(null, (Object) arguments.clone());
        } catch (ReflectiveOperationException e) {
          cause = e;
        }
        opening.completeExceptionally(new IllegalStateException("main did not call run: clear manyClients", cause));
      }).start();
      return opening;
    }

    private boolean canHostMany(Lockproof<?> first) {
      try {
        if (!first.manyClients || main == null || hasStaticState(main.getDeclaringClass())) {
          return false;
        }
        for (Class<?> c = first.getClass(); c != Lockproof.class; c = c.getSuperclass()) {
          if (hasStaticState(c)) {
            return false;
          }
        }
        Lockproof<?>.Server trial = open().get(OPEN_LIMIT_MS, TimeUnit.MILLISECONDS);
        trial.drop();
        return trial.adapter() != first;
      } catch (Exception | LinkageError e) {
        return false;
      }
    }

    /** Reports whether c, or a class in or around it, has a static field that may change. */
    private static boolean hasStaticState(Class<?> c) {
      for (Class<?> member : c.getNestHost().getNestMembers()) {
        for (Field f : member.getDeclaredFields()) {
          Class<?> type = f.getType();
          boolean harmless = type.isPrimitive() || type.isEnum() || type.getName().endsWith("Logger")
              || type == String.class || type == Duration.class;
          boolean constant = f.isSynthetic() || Modifier.isFinal(f.getModifiers()) && harmless;
          if (Modifier.isStatic(f.getModifiers()) && !constant) {
            return true;
          }
        }
      }
      return false;
    }
  }

  /** One client. Its monitor orders the messages, and guards the leases and their loss. */
  private final class Server {
    private final Set<String> overridden = new HashSet<>();
    private final Map<Long, Waiter> waiters = new ConcurrentHashMap<>();
    private final Map<Long, Lease> leases = new ConcurrentHashMap<>();
    private final Set<Thread> threads = ConcurrentHashMap.newKeySet();
    private final CompletableFuture<Void> dropped = new CompletableFuture<>();
    private volatile Long channel; // null if there is none
    private volatile Thread connector; // until it has connected
    private volatile boolean connected, closed;
    private Waiter ungranted; // of the last acquire that was not granted, whose thread awaits a retry
    private volatile int connectFailures;
    private volatile String connectError = "no answer yet";

    Server() {
      Set<String> declared = new HashSet<>();
      for (Class<?> c = Lockproof.this.getClass(); c != Lockproof.class; c = c.getSuperclass()) {
        for (Method m : c.getDeclaredMethods()) {
          declared.add(m.getName() + List.of(m.getParameterTypes())); // an override has a bridge with the erased types
        }
      }
      for (Method m : Lockproof.class.getDeclaredMethods()) {
        if (declared.contains(m.getName() + List.of(m.getParameterTypes()))) {
          overridden.add(m.getName());
        }
      }
    }

    Lockproof<L> adapter() {
      return Lockproof.this;
    }

    synchronized void drop() {
      dropped.complete(null);
      waiters.values().forEach(this::cancel);
      passRetry(null);
      leases.values().forEach(lease -> lease.call.jobs.add(() -> {})); // wakes its thread
      if (connector != null) {
        connector.interrupt();
      }
    }

    /** Waits for the drop, and then stops the library. */
    void awaitDrop() {
      dropped.join();
      if (connected && !closed && overridden.contains("close")) {
        start(Lockproof.this::close);
      }
      long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(DROP_GRACE_MS);
      for (Thread thread : threads) {
        guard(() -> TimeUnit.NANOSECONDS.timedJoin(thread, deadline - System.nanoTime()));
      }
      threads.forEach(Thread::interrupt);
      if (channel != null) {
        guard(Lockproof.this::disconnect);
      }
    }

    synchronized void cancel(Waiter waiter) {
      waiter.cancel();
      notifyAll(); // it may be waiting for the connection
    }

    Thread start(Action action) {
      var thread = new Thread(() -> {
        guard(action);
        threads.remove(Thread.currentThread());
      });
      threads.add(thread);
      thread.start();
      return thread;
    }

    /** Runs action. Whatever it throws would leave a request unanswered, so it is fatal until the drop. */
    void guard(Action action) {
      try {
        action.run();
      } catch (Throwable e) {
        if (!dropped.isDone()) {
          e.printStackTrace();
          fatal(explain(e));
        }
      }
    }

    void log(Throwable error) {
      if (!dropped.isDone()) {
        error.printStackTrace();
      }
    }

    synchronized void send(Json message) {
      if (dropped.isDone()) {
        return;
      }
      byte[] line = Json.format(message.with("channel", channel)).concat("\n").getBytes(StandardCharsets.UTF_8);
      try {
        synchronized (OUT) {
          OUT.write(line);
        }
      } catch (IOException e) {
        Runtime.getRuntime().halt(0); // the harness is gone
      }
    }

    void answer(Json request, String type, Json fields) {
      Waiter waiter = waiters.remove(request.number("id"));
      if (request.text("type").equals("acquire") && !type.equals("ok")) {
        awaitRetry(waiter); // before the answer, on which the retry may follow at once
      }
      send(fields.with("type", type).with("id", request.number("id"))
          .with("started_ns", request.get("started_ns")).with("ended_ns", request.get("ended_ns")));
    }

    /** Keeps the thread of an acquire that was not granted for the next acquire, and ends any earlier such thread. */
    synchronized void awaitRetry(Waiter waiter) {
      passRetry(null);
      ungranted = waiter;
      if (dropped.isDone()) {
        passRetry(null);
      }
    }

    /** Hands an acquire, or null, to the thread that awaits a retry. Reports whether there is one. */
    synchronized boolean passRetry(Json request) {
      Waiter waiter = ungranted;
      ungranted = null;
      return waiter != null && waiter.retry.complete(request);
    }

    /** Makes a call to the adapter, and records the times for the answer to request. */
    L timed(Json request, Callable<L> call) throws Exception {
      request.putIfAbsent("started_ns", System.nanoTime());
      try {
        return call.call();
      } finally {
        request.put("ended_ns", System.nanoTime());
      }
    }

    void refuse(Json request, String message, boolean definite) {
      answer(request, "error", new Json().with("message", message).with("definite", definite));
    }

    void fail(Json request, Exception error) {
      if (error instanceof Lost && request.containsKey("lease")) {
        answer(request, "lost", new Json().with("at_ns", System.nanoTime()));
      } else {
        refuse(request, explain(error), false);
      }
    }

    Waiter cancellable(Json request) {
      var waiter = new Waiter();
      waiter.releases = request.text("type").equals("release");
      waiters.put(request.number("id"), waiter);
      return waiter;
    }

    void dispatch(Json request) {
      String type = request.text("type");
      if (type.equals("init")) {
        init(request);
      } else if (type.equals("acquire")) {
        cancellable(request);
        if (!passRetry(request)) {
          start(() -> serveCaller(request));
        }
      } else if (type.equals("cancel")) {
        cancel(waiters.getOrDefault(request.number("id"), new Waiter()));
      } else if (type.equals("check")) {
        check(request);
      } else if (List.of("release", "reenter", "downgrade").contains(type) && overridden.contains(type)) {
        enqueue(request, cancellable(request));
      } else if (type.equals("close") && overridden.contains(type)) {
        closed = true;
        start(() -> closeAll(request));
      } else {
        refuse(request, "the adapter cannot " + type, true);
      }
    }

    synchronized void init(Json request) {
      env = new Env(request);
      channel = (Long) request.get("channel");
      answer(request, "ok", new Json().with("protocol", 1));
      connector = start(this::keepConnecting);
    }

    void describe(Json request, boolean many) {
      if (env == null) {
        env = new Env(request);
      }
      Json can = new Json().with("shared", shared).with("loss", lossCallback || overridden.contains("isValid"))
          .with("reentrant", overridden.contains("reenter")).with("downgrade", overridden.contains("downgrade"))
          .with("close", overridden.contains("close")).with("expiry", needsExpiry).with("many_clients", many)
          .with("read_in_write", readInWrite && shared && overridden.contains("reenter"));
      can.values().removeAll(List.of(false));
      answer(request, "ok", new Json().with("protocol", 1).with("name", name).with("promises", promises())
          .with("can", can.keySet()).with("permits", permits == 1 ? null : permits).with("lease_kind", lease)
          .with("shared_by_threads", sharedByThreads).with("max_clock_skew", maxClockSkew)
          .with("wall_ns", System.currentTimeMillis() * 1_000_000));
    }

    void keepConnecting() throws InterruptedException {
      while (!connected && !dropped.isDone()) {
        try {
          connect();
          attempted(null);
        } catch (Exception e) {
          if (connectFailures == 0) {
            log(e);
          }
          attempted(e);
          Thread.sleep(CONNECT_EVERY_MS);
        }
      }
    }

    synchronized void attempted(Exception error) {
      if (error == null) {
        connected = true;
        connector = null;
      } else {
        connectError = explain(error);
        connectFailures++;
      }
      notifyAll();
    }

    synchronized boolean awaitConnection(Waiter waiter) throws InterruptedException {
      int limit = connectFailures + CONNECT_FAILURES;
      while (!connected && connectFailures < limit && !waiter.await(0)) {
        wait();
      }
      return connected;
    }

    /** The thread of a caller: serves its acquire, and its retries until one is granted. */
    void serveCaller(Json first) throws Exception {
      String caller = UUID.randomUUID().toString();
      for (Json request = first; request != null; ) {
        Waiter waiter = waiters.get(request.number("id"));
        request = hold(request.with("caller", caller), waiter) ? null : waiter.retry.join();
      }
    }

    /** Acquires a lease, and makes all later calls on it. Reports whether it was granted. */
    boolean hold(Json request, Waiter waiter) throws Exception {
      if (!awaitConnection(waiter)) {
        refuse(request, "cannot connect: " + connectError, true);
        return false;
      }
      Call call = obtain(request, waiter);
      if (call == null) {
        return false;
      }
      while (!dropped.isDone() && !(call.leases.isEmpty() && call.jobs.isEmpty())) {
        try {
          call.jobs.take().run();
        } catch (InterruptedException e) {
          // The library interrupted its holder, or restored the flag. Later requests still need this thread.
        }
      }
      for (int i = call.leases.size() - 1; i >= 0 && !closed; i--) { // left by a drop
        L lock = call.leases.get(i).lock;
        guard(() -> release(lock));
      }
      return true;
    }

    /** Answers an acquire, and returns its call if it was granted. */
    Call obtain(Json request, Waiter waiter) throws Exception {
      boolean waits = overridden.contains("acquire") && !request.is("try");
      Call call = null;
      for (long pause = 0; !waiter.await(pause); pause = env.pollEvery.toNanos()) {
        call = new Call(this, request, null);
        L lock;
        try {
          if (waits) {
            waiter.allowInterrupt();
          } else {
            call.began = System.nanoTime();
          }
          Call attempt = call;
          lock = timed(request, () -> waits ? acquire(attempt) : tryAcquire(attempt));
        } catch (Exception e) {
          fail(request, e);
          return null;
        } finally {
          waiter.forbidInterrupt();
          call.began = null;
        }
        if (lock != null) {
          grant(request, call, lock);
          return call;
        }
        if (request.is("try") || waits && !waiter.await(0)) {
          answer(request, "held", new Json());
          return null;
        }
      }
      refuse(request, "the caller gave up", !waits || call == null);
      return null;
    }

    void grant(Json request, Call call, L lock) {
      var lease = new Lease(request.number("id"), call, lock);
      if (call.ifGranted != null) {
        call.until = call.ifGranted;
      }
      var fields = new Json();
      guard(() -> fields.put("token", token(lock)));
      fields.putAll(validity(lease, System.nanoTime()));
      synchronized (this) {
        leases.put(lease.id, lease);
        call.leases.add(lease);
        answer(request, "ok", fields);
        if (call.lost) {
          sendLost(lease);
        }
      }
    }

    Json validity(Lease lease, long at) {
      Duration left = remaining(lease.lock);
      Long until = lease.call.until;
      if (left == null && until != null) {
        left = Duration.ofNanos(until - at);
      }
      return new Json().with("at_ns", at).with("valid_ns", left == null ? null : left.toNanos());
    }

    void sendLost(Lease lease) {
      send(new Json().with("type", "lost").with("lease", lease.id).with("at_ns", System.nanoTime()));
    }

    synchronized void signalLoss(Call call) {
      if (call.released != null && !call.lost) {
        sendLost(call.released);
      }
      lose(call);
    }

    synchronized void lose(Call call) {
      if (!call.lost) {
        call.lost = true;
        call.leases.stream().filter(lease -> lease.call == call).forEach(this::sendLost);
      }
    }

    void check(Json request) {
      long at = System.nanoTime();
      Lease lease;
      synchronized (this) {
        lease = leases.get(request.number("lease"));
        if (lease != null && overridden.contains("isValid") && !lease.ending && (lease.denied || !lease.call.lost)) {
          var answer = new CompletableFuture<Answer>().completeOnTimeout(Answer.DOUBTED, CHECK_LIMIT_MS, TimeUnit.MILLISECONDS);
          answer.thenAccept(a -> guard(() -> report(request, lease, at, a)));
          lease.call.jobs.add(() -> answer.complete(answer.isDone() ? Answer.DOUBTED : ask(lease)));
          return;
        }
      }
      report(request, lease, at, Answer.NOT_ASKED);
    }

    /** Calls isValid, unless the release has begun. */
    Answer ask(Lease lease) {
      if (lease.ending) {
        return Answer.NOT_ASKED;
      }
      try {
        boolean valid = isValid(lease.lock);
        noteValidity(lease, valid);
        return valid ? Answer.CONFIRMED : Answer.DOUBTED;
      } catch (Exception | Error e) {
        if (!dropped.isDone()) {
          System.err.println("isValid: " + explain(e));
        }
        return Answer.DOUBTED;
      }
    }

    synchronized void noteValidity(Lease lease, boolean valid) {
      if (!valid) {
        lose(lease.call);
      } else if (lease.denied) {
        lease.call.lost = false;
      }
      lease.denied = !valid;
    }

    void report(Json request, Lease lease, long at, Answer answer) {
      boolean usable = lease != null && answer != Answer.DOUBTED;
      Json fields = usable ? validity(lease, at) : new Json().with("at_ns", at).with("valid_ns", 0);
      synchronized (this) {
        if (lease == null || lease.call.lost) {
          fail(request, new Lost());
        } else {
          answer(request, "ok", fields.with("confirmed", answer == Answer.CONFIRMED));
        }
      }
    }

    /** Hands a release, reenter or downgrade to the thread of its lease. */
    synchronized void enqueue(Json request, Waiter waiter) {
      Lease lease = leases.get(request.number("lease"));
      if (lease == null) {
        fail(request, new Lost());
        return;
      }
      lease.call.jobs.add(() -> {
        if (!leases.containsKey(lease.id)) {
          fail(request, new Lost());
        } else if (waiter.releases) {
          end(request, lease, waiter);
        } else {
          derive(request, lease, waiter);
        }
      });
    }

    synchronized void forget(Lease lease) {
      leases.remove(lease.id);
      lease.call.leases.remove(lease);
    }

    synchronized void answerReleased(Json request, Lease lease) {
      forget(lease);
      if (lease.call.leases.stream().noneMatch(other -> other.call == lease.call)) {
        lease.call.released = lease;
      }
      answer(request, "ok", new Json());
    }

    void end(Json request, Lease lease, Waiter waiter) {
      lease.ending = true;
      try {
        waiter.allowInterrupt();
        timed(request, () -> {
          release(lease.lock);
          return null;
        });
        answerReleased(request, lease);
      } catch (Exception e) {
        if (e instanceof Lost) {
          forget(lease);
        }
        fail(request, e);
      } finally {
        waiter.forbidInterrupt();
      }
    }

    /** Answers a reenter or a downgrade. */
    void derive(Json request, Lease lease, Waiter waiter) {
      boolean downgrades = request.text("type").equals("downgrade");
      boolean reads = request.is("shared");
      Call call = lease.call;
      if (reads) {
        call = new Call(this, request.with("lock", call.name).with("no_renewal", !call.renew), call);
      }
      L lock = null;
      Exception error = null;
      try {
        waiter.allowInterrupt();
        call.began = System.nanoTime();
        call.ifGranted = null;
        lock = downgrades ? downgrade(lease.lock, call) : reads ? tryAcquire(call) : reenter(lease.lock, call);
      } catch (Exception e) {
        error = e;
      }
      waiter.forbidInterrupt();
      call.began = null;
      if (downgrades && lock == null) {
        error = error != null ? error : new IllegalStateException("downgrade returned no lock");
        lease.ending = true;
        try {
          release(lease.lock);
        } catch (Exception e) {
          log(e);
        }
      }
      if (downgrades) {
        synchronized (this) {
          forget(lease);
          call.lost = false; // a loss until now was the writer's
        }
      }
      if (error != null) {
        fail(request, error);
      } else if (lock == null) {
        answer(request, "held", new Json());
      } else {
        grant(request, call, lock);
      }
    }

    void closeAll(Json request) {
      leases.values().forEach(lease -> lease.ending = true);
      waiters.values().stream().filter(waiter -> !waiter.releases).forEach(this::cancel);
      try {
        if (connected) {
          close();
        }
        answer(request, "ok", new Json());
      } catch (Exception e) {
        fail(request, e);
      }
    }
  }

  private interface Action {
    void run() throws Exception;
  }

  private static void fatal(String message) {
    System.err.println("lockproof: " + message);
    Runtime.getRuntime().halt(1);
  }

  /** Returns an error with its causes, which is where frameworks put the reason. */
  private static String explain(Throwable error) {
    var text = new StringBuilder(error.toString());
    for (Throwable e = error.getCause(); e != null && text.length() < MESSAGE_LIMIT; e = e.getCause()) {
      text.append("; caused by ").append(e);
    }
    return text.substring(0, Math.min(text.length(), MESSAGE_LIMIT));
  }

  /** A JSON object. The JDK has no JSON library. */
  private static final class Json extends LinkedHashMap<String, Object> {
    private static final long serialVersionUID = 1;

    Json with(String key, Object value) {
      if (value != null) {
        put(key, value);
      }
      return this;
    }

    String text(String key) {
      return (String) get(key);
    }

    long number(String key) {
      return ((Number) getOrDefault(key, 0)).longValue();
    }

    boolean is(String key) {
      return Boolean.TRUE.equals(get(key));
    }

    Json object(String key) {
      return (Json) getOrDefault(key, new Json());
    }

    static String format(Object value) {
      if (value instanceof Map) {
        var fields = new StringJoiner(",", "{", "}");
        for (Map.Entry<?, ?> e : ((Map<?, ?>) value).entrySet()) {
          fields.add(format(e.getKey()).concat(":").concat(format(e.getValue())));
        }
        return fields.toString();
      }
      if (value instanceof Iterable) {
        var elements = new StringJoiner(",", "[", "]");
        for (Object e : (Iterable<?>) value) {
          elements.add(format(e));
        }
        return elements.toString();
      }
      if (value == null || value instanceof Number || value instanceof Boolean) {
        return String.valueOf(value);
      }
      var text = new StringBuilder("\"");
      for (char c : (value instanceof Duration ? ((Duration) value).toNanos() + "ns" : value.toString()).toCharArray()) {
        if (c < ' ' || c == '"' || c == '\\') {
          text.append(String.format("\\u%04x", (int) c));
        } else {
          text.append(c);
        }
      }
      return text.append('"').toString();
    }
  }

  /** Parses JSON from the harness, which is known to be valid. */
  private static final class Parser {
    private final String text;
    private int next;

    Parser(String text) {
      this.text = text;
    }

    /** Skips white space and separators, and consumes c if it comes next. */
    private boolean take(char c) {
      while (" \t\r,:".indexOf(text.charAt(next)) >= 0) {
        next++;
      }
      boolean found = text.charAt(next) == c;
      next += found ? 1 : 0;
      return found;
    }

    Object value() {
      if (take('{')) {
        var object = new Json();
        while (!take('}')) {
          object.with((String) value(), value());
        }
        return object;
      }
      if (take('[')) {
        var array = new ArrayList<Object>();
        while (!take(']')) {
          array.add(value());
        }
        return array;
      }
      return take('"') ? string() : literal();
    }

    private String string() {
      var s = new StringBuilder();
      for (char c; (c = text.charAt(next++)) != '"'; s.append(c)) {
        if (c == '\\' && text.charAt(next) == 'u') {
          c = (char) Integer.parseInt(text.substring(next + 1, next += 5), 16);
        } else if (c == '\\') {
          c = "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(next++)));
        }
      }
      return s.toString();
    }

    private Object literal() {
      int start = next;
      while (" \t\r,]}".indexOf(text.charAt(next)) < 0) {
        next++;
      }
      String word = text.substring(start, next);
      if (Character.isLetter(word.charAt(0))) {
        return word.equals("null") ? null : Boolean.valueOf(word);
      }
      try {
        return Long.valueOf(word);
      } catch (NumberFormatException e) {
        return Double.valueOf(word);
      }
    }
  }
}
