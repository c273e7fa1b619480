// The connection of one renewal goes silent. While the watchdog waits for it, it renews nothing, so a lock
// that is taken meanwhile, over a connection that works, expires under its holder. All settings are defaults.
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class StalledWatchdog {
  static final String SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379");
  static final AtomicBoolean silenceNextScript = new AtomicBoolean();

  static void forward(Socket from, Socket to) {
    new Thread(() -> {
      try (from; to) {
        var buffer = new byte[65536];
        boolean silent = false;
        for (int n; (n = from.getInputStream().read(buffer)) > 0; ) {
          silent = silent || new String(buffer, 0, n).contains("EVAL") && silenceNextScript.getAndSet(false);
          if (!silent) {
            to.getOutputStream().write(buffer, 0, n);
          }
        }
      } catch (Exception closed) {
        // the other direction has ended
      }
    }).start();
  }

  static String proxy() throws Exception {
    var listener = new ServerSocket(0);
    new Thread(() -> {
      try {
        while (true) {
          Socket client = listener.accept(), server = new Socket(SERVER.split(":")[0], Integer.parseInt(SERVER.split(":")[1]));
          forward(client, server);
          forward(server, client);
        }
      } catch (Exception e) {
        throw new IllegalStateException(e);
      }
    }).start();
    return "127.0.0.1:" + listener.getLocalPort();
  }

  static RedissonClient connect(String address) {
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    return Redisson.create(config);
  }

  /** A takes a lock, whose renewal goes silent. Returns whether B gets a second lock that owner then takes. */
  static boolean twoHolders(RedissonClient a, RedissonClient owner, RedissonClient b) throws Exception {
    var name = "stalled-" + System.nanoTime();
    a.getLock(name + "-first").lock();
    silenceNextScript.set(true);
    while (silenceNextScript.get()) {
      Thread.sleep(10);
    }
    owner.getLock(name).lock();
    return b.getLock(name).tryLock(45, TimeUnit.SECONDS);
  }

  public static void main(String[] args) throws Exception {
    RedissonClient first = connect(proxy()), b = connect(SERVER);
    boolean control = twoHolders(first, connect(SERVER), b);
    first.shutdown();
    var a = connect(proxy());
    boolean provoked = twoHolders(a, a, b);
    if (!control && provoked) {
      System.out.println("control: a client with a watchdog of its own kept the second lock for 45 s");
      System.out.println("reproduced: after one connection had gone silent, A took a second lock over another, and B got that before A had unlocked it");
    } else {
      System.out.println("not reproduced: two holders with another watchdog: " + control + "; with the same: " + provoked);
    }
    System.exit(0);
  }
}
