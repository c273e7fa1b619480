// The server closes a client's connections just before it unlocks. The unlock throws and gives up the
// local lock, so it cannot be repeated, but the renewal task keeps the key alive.
import java.net.Socket;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

public class FailedUnlock {
  static final String[] SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379").split(":");

  static RedisLockRegistry connect() {
    var factory = new JedisConnectionFactory(new RedisStandaloneConfiguration(SERVER[0], Integer.parseInt(SERVER[1])));
    factory.afterPropertiesSet();
    var scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    var registry = new RedisLockRegistry(factory, "locks", Duration.ofSeconds(3));
    registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
    registry.setRenewalTaskScheduler(scheduler);
    return registry;
  }

  /** A locks, and tries twice to unlock. Returns how often that threw, and whether B then gets the lock. */
  static String run(boolean disconnect) throws Exception {
    var name = "failed-unlock-" + System.nanoTime();
    var lock = connect().obtain(name);
    lock.lock(); // loads the classes and the scripts
    Thread.sleep(1500);
    lock.unlock();

    lock.lock();
    Thread.sleep(400); // between two renewals
    if (disconnect) {
      try (var admin = new Socket(SERVER[0], Integer.parseInt(SERVER[1]))) {
        admin.getOutputStream().write("CLIENT KILL TYPE normal\r\n".getBytes());
        admin.getInputStream().read();
      }
    }
    int failures = 0;
    for (; failures < 2; failures++) {
      try {
        lock.unlock();
        break;
      } catch (RuntimeException e) {
        System.out.println("unlock: " + e);
      }
    }
    return failures + " failures, " + (connect().obtain(name).tryLock(15, TimeUnit.SECONDS) ? "free" : "stuck");
  }

  public static void main(String[] args) throws Exception {
    String control = run(false), provoked = run(true);
    if (control.equals("0 failures, free") && provoked.equals("2 failures, stuck")) {
      System.out.println("control: with its connection intact, unlock returned, and another client got the lock");
      System.out.println("reproduced: unlock threw, and again when repeated; another client could not get the lock in 15 s, with an expiry of 3 s");
    } else {
      System.out.println("not reproduced: with the connection intact: " + control + "; with it closed: " + provoked);
    }
    System.exit(0);
  }
}
