import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.Socket;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.LockSupport;

/** The toy adapter in Java. toy_test.go describes it. */
public class Adapter extends Lockproof<String> {
  final Map<String, Call> calls = new ConcurrentHashMap<>();

  String ask(String hook, String subject, Call call) throws Exception {
    if (call == null && Thread.currentThread().isInterrupted()) {
      throw new InterruptedException("left over from an acquire");
    }
    try (var socket = new Socket(env.host, env.port)) {
      var in = new BufferedReader(new InputStreamReader(socket.getInputStream(), "UTF-8"));
      var out = new PrintStream(socket.getOutputStream(), true, "UTF-8");
      out.println(hook + " " + subject + " " + Thread.currentThread().getName());
      while (true) {
        String[] words = (in.readLine() + " ").split(" ", 2);
        switch (words[0]) {
          case "return": return words[1].trim();
          case "held": return null;
          case "lost": throw new Lost();
          case "fail": throw new IOException(words[1].trim());
          default: out.println(obey(words[0], words[1].trim(), call));
        }
      }
    }
  }

  String obey(String order, String argument, Call call) {
    switch (order) {
      case "keep": calls.put(argument, call); break;
      case "count": return String.valueOf(calls.size());
      case "caller": return call.caller;
      case "throw": break;
      case "lose": calls.get(argument).lost(); break;
      case "valid-for": call.validFor(env.ttl); break;
      case "valid-since": call.validFor(env.ttl, System.nanoTime()); break;
      case "cancelled": return String.valueOf(Thread.currentThread().isInterrupted());
      case "misbehave": System.out.println("noise"); break;
      case "await-cancel":
        while (!Thread.currentThread().isInterrupted()) {
          LockSupport.park();
        }
        break;
      default:
        return String.format("%s %s %s %d %d %s %s %s",
            call.name, call.shared, call.renew, env.ttl.toMillis(), env.client, env.addresses.get(1), env.directory, env.password);
    }
    return "done";
  }

  Adapter() { name = "toy"; }
  @Override protected void connect() throws Exception { ask("connect", "-", null); }
  @Override protected String tryAcquire(Call call) throws Exception { return ask("try", call.key, call); }
  @Override protected void release(String lock) throws Exception { ask("release", lock, null); }

  static class Full extends Adapter {
    Full() {
      lossCallback = shared = sharedByThreads = needsExpiry = true;
      maxClockSkew = Duration.ofMillis(250);
      permits = 3;
      lease = "renewed";
      readInWrite = false;
    }
    @Override protected String acquire(Call call) throws Exception { return ask("acquire", call.key, call); }
    @Override protected long token(String lock) { return (1L << 53) + 1; }
    @Override protected String reenter(String lock, Call call) throws Exception { return ask("reenter", lock, call); }
    @Override protected String downgrade(String lock, Call call) throws Exception { return ask("downgrade", lock, call); }
    @Override protected void close() throws Exception { ask("close", "-", null); }
    @Override protected void disconnect() throws Exception { ask("disconnect", "-", null); }
    @Override protected Map<String, ?> promises() { return Map.of("shortest_lease", env.ttl, "tokens", true); }
  }

  static class Asking extends Adapter {
    Asking() {
      manyClients = false;
      shared = true;
    }
    @Override protected String reenter(String lock, Call call) throws Exception { return ask("reenter", lock, call); }
    @Override protected boolean isValid(String lock) throws Exception { return ask("valid", lock, null) != null; }
    @Override protected Duration remaining(String lock) { return Duration.ofSeconds(7); }
  }

  public static void main(String[] args) {
    (args[0].equals("full") ? new Full() : args[0].equals("asking") ? new Asking() : new Adapter()).run();
  }
}
