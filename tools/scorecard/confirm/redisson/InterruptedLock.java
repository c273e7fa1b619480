// A thread is interrupted while its lockInterruptibly request is in flight. The call throws, but the
// server grants the lock, and the watchdog renews it for as long as the client lives.
import java.net.Socket;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class InterruptedLock {
  static final String SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:6379");

  static RedissonClient connect() {
    var config = new Config().setLockWatchdogTimeout(2000);
    config.useSingleServer().setAddress("redis://" + SERVER);
    return Redisson.create(config);
  }

  static void slowDownServer() throws Exception {
    try (var admin = new Socket(SERVER.split(":")[0], Integer.parseInt(SERVER.split(":")[1]))) {
      admin.getOutputStream().write("CLIENT PAUSE 1000\r\n".getBytes());
      admin.getInputStream().read();
    }
  }

  /**
   * A thread locks and unlocks on a slow server, and holds "outer" meanwhile unless that is null. Returns how that
   * ended, and whether the rival then gets its lock.
   */
  static String run(RLock outer, RLock lock, RLock rival, boolean interrupt) throws Exception {
    lock.lock(); // loads the scripts
    lock.unlock();
    var outcome = new String[] {"returned"};
    var thread = new Thread(() -> {
      if (outer != null) {
        outer.lock();
      }
      try {
        slowDownServer();
        lock.lockInterruptibly();
        lock.unlock();
      } catch (Exception e) {
        outcome[0] = "threw";
      }
      Thread.interrupted(); // or the unlock would throw too
      if (outer != null) {
        outer.unlock();
      }
    });
    thread.start();
    Thread.sleep(500);
    if (interrupt) {
      thread.interrupt();
    }
    thread.join();
    Thread.sleep(1000);
    return outcome[0] + (rival.tryLock(8, TimeUnit.SECONDS) ? " and free" : " and stuck");
  }

  static List<String> eachKind(RedissonClient a, RedissonClient b, boolean interrupt) throws Exception {
    var name = "interrupted-" + System.nanoTime();
    var reentered = a.getLock(name + "e");
    var downgraded = a.getReadWriteLock(name + "d");
    return List.of(run(null, a.getLock(name), b.getLock(name), interrupt),
        run(null, a.getReadWriteLock(name + "w").writeLock(), b.getReadWriteLock(name + "w").writeLock(), interrupt),
        run(null, a.getReadWriteLock(name + "r").readLock(), b.getReadWriteLock(name + "r").writeLock(), interrupt),
        run(reentered, reentered, b.getLock(name + "e"), interrupt),
        run(downgraded.writeLock(), downgraded.readLock(), b.getReadWriteLock(name + "d").writeLock(), interrupt));
  }

  public static void main(String[] args) throws Exception {
    RedissonClient a = connect(), b = connect();
    List<String> control = eachKind(a, b, false), provoked = eachKind(a, b, true);
    if (control.stream().allMatch("returned and free"::equals) && provoked.stream().allMatch("threw and stuck"::equals)) {
      System.out.println("control: without the interrupt, the thread locked and unlocked, and another client got the lock");
      System.out.println("reproduced: lockInterruptibly threw and its thread ended, but another client could not get the lock in 8 s,"
          + " with a watchdog timeout of 2 s; likewise with a write lock, a read lock, a reentry and a downgrade");
    } else {
      System.out.println("not reproduced: without the interrupt: " + control + "; with it: " + provoked);
    }
    System.exit(0);
  }
}
