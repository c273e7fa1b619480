// One renewal gets no reply. Until it times out the watchdog renews nothing, so a lock that is taken
// meanwhile, over a connection that works, expires under its holder.
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class StalledWatchdog {
  static final String SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379");
  static final AtomicBoolean dropNextScript = new AtomicBoolean();

  static void forward(Socket from, Socket to) {
    new Thread(() -> {
      try (from; to) {
        var buffer = new byte[65536];
        for (int n; (n = from.getInputStream().read(buffer)) > 0; ) {
          if (!new String(buffer, 0, n).contains("EVAL") || !dropNextScript.getAndSet(false)) {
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
    var config = new Config().setLockWatchdogTimeout(2000);
    config.useSingleServer().setAddress("redis://" + address);
    return Redisson.create(config);
  }

  /** A takes two locks. Returns whether B gets the second while A has not unlocked it. */
  static boolean twoHolders(RedissonClient a, RedissonClient b, boolean drop) throws Exception {
    var name = "stalled-" + System.nanoTime();
    a.getLock(name + "-first").lock();
    dropNextScript.set(drop);
    while (dropNextScript.get()) {
      Thread.sleep(10);
    }
    a.getLock(name).lock();
    return b.getLock(name).tryLock(6, TimeUnit.SECONDS);
  }

  public static void main(String[] args) throws Exception {
    RedissonClient a = connect(proxy()), b = connect(SERVER);
    boolean control = twoHolders(a, b, false), provoked = twoHolders(a, b, true);
    if (!control && provoked) {
      System.out.println("control: with no request lost, A kept its second lock for three watchdog timeouts of 2 s");
      System.out.println("reproduced: after one renewal of its first lock was lost, A took a second, and B got that before A had unlocked it");
    } else {
      System.out.println("not reproduced: two holders without a fault: " + control + "; after a lost renewal: " + provoked);
    }
    System.exit(0);
  }
}
