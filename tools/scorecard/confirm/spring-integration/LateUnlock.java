// The network delays an unlock request until the call has timed out. The same registry takes the lock
// again, and the old request deletes it, since every lease of a registry has the same value.
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

public class LateUnlock {
  static final String[] SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379").split(":");
  static final AtomicBoolean delayNext = new AtomicBoolean();
  static final CompletableFuture<Void> deliver = new CompletableFuture<>();

  /** Starts a proxy that holds one request back when delayNext is set, and returns its port. */
  static int proxy() throws IOException {
    var listener = new ServerSocket(0, 0, InetAddress.getByName("127.0.0.1"));
    var threads = Executors.newCachedThreadPool();
    threads.submit(() -> {
      while (true) {
        Socket client = listener.accept(), server = new Socket(SERVER[0], Integer.parseInt(SERVER[1]));
        threads.submit(() -> server.getInputStream().transferTo(client.getOutputStream()));
        threads.submit(() -> {
          var buffer = new byte[65536];
          for (int n; (n = client.getInputStream().read(buffer)) > 0; server.getOutputStream().write(buffer, 0, n)) {
            if (delayNext.getAndSet(false)) {
              deliver.join();
            }
          }
          return null;
        });
      }
    });
    return listener.getLocalPort();
  }

  static RedisLockRegistry connect(String host, int port) {
    var factory = new JedisConnectionFactory(new RedisStandaloneConfiguration(host, port));
    factory.afterPropertiesSet();
    var registry = new RedisLockRegistry(factory, "locks"); // locks expire after 60 s
    registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
    return registry;
  }

  /** Reports whether B gets the lock during A's second hold. */
  static boolean twoHolders(boolean late) throws Exception {
    var name = "late-unlock-" + System.nanoTime();
    var a = connect("127.0.0.1", proxy()).obtain(name);
    var b = connect(SERVER[0], Integer.parseInt(SERVER[1])).obtain(name);
    a.lock(); // loads the scripts
    a.unlock();

    a.lock();
    delayNext.set(late);
    try {
      a.unlock();
    } catch (RuntimeException e) {
      System.out.println("unlock: " + e);
    }
    a.lock();
    if (late) {
      deliver.complete(null);
    }
    Thread.sleep(1000);
    return b.tryLock();
  }

  public static void main(String[] args) throws Exception {
    boolean control = twoHolders(false), provoked = twoHolders(true);
    if (!control && provoked) {
      System.out.println("control: with a prompt unlock, B was refused during A's next hold");
      System.out.println("reproduced: B got the lock while A held it, once A's earlier unlock, which had timed out, reached the server");
    } else {
      System.out.println("not reproduced: B got the lock after a prompt unlock: " + control + ", after a late one: " + provoked);
    }
    System.exit(0);
  }
}
