// A thread is interrupted while its lockInterruptibly request is in flight. The call throws, but the
// server grants the lock, and the watchdog renews it for as long as the client lives.
import java.net.Socket;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class InterruptedLock {
  static final String SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379");

  static RedissonClient connect() {
    var config = new Config().setLockWatchdogTimeout(3000);
    config.useSingleServer().setAddress("redis://" + SERVER);
    return Redisson.create(config);
  }

  /** A's thread locks and unlocks on a slow server. Returns what it threw, and whether B then gets the lock. */
  static String run(RedissonClient a, RedissonClient b, boolean interrupt) throws Exception {
    var name = "interrupted-" + System.nanoTime();
    var lock = a.getLock(name);
    lock.lock(); // loads the scripts
    lock.unlock();

    try (var admin = new Socket(SERVER.split(":")[0], Integer.parseInt(SERVER.split(":")[1]))) {
      admin.getOutputStream().write("CLIENT PAUSE 1500\r\n".getBytes());
      admin.getInputStream().read();
    }
    var outcome = new String[] {"returned"};
    var thread = new Thread(() -> {
      try {
        lock.lockInterruptibly();
        lock.unlock();
      } catch (Exception e) {
        outcome[0] = "threw " + e.getClass().getSimpleName();
      }
    });
    thread.start();
    Thread.sleep(700);
    if (interrupt) {
      thread.interrupt();
    }
    thread.join();
    Thread.sleep(2000);
    return outcome[0] + (b.getLock(name).tryLock(12, TimeUnit.SECONDS) ? ", free" : ", stuck");
  }

  public static void main(String[] args) throws Exception {
    RedissonClient a = connect(), b = connect();
    String control = run(a, b, false), provoked = run(a, b, true);
    if (control.equals("returned, free") && provoked.matches("threw .*, stuck")) {
      System.out.println("control: without the interrupt, the thread locked and unlocked, and another client got the lock");
      System.out.println("reproduced: lockInterruptibly " + provoked.split(",")[0]
          + " and its thread ended, but another client could not get the lock in 12 s, with a watchdog timeout of 3 s");
    } else {
      System.out.println("not reproduced: without the interrupt: " + control + "; with it: " + provoked);
    }
    System.exit(0);
  }
}
