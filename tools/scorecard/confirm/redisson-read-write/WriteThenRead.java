// A writer takes the read lock and gives it back. That stops the renewal of its write lock.
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

public class WriteThenRead {
  static RedissonClient connect() {
    var config = new Config().setLockWatchdogTimeout(3000);
    config.useSingleServer().setAddress("redis://" + System.getenv().getOrDefault("SERVER", "127.0.0.1:6379"));
    return Redisson.create(config);
  }

  /** Reports whether B gets the write lock while A holds it. */
  static boolean twoWriters(RedissonClient a, RedissonClient b, boolean reads) throws Exception {
    var name = "write-then-read-" + System.nanoTime();
    var lock = a.getReadWriteLock(name);
    lock.writeLock().lock();
    if (reads) {
      lock.readLock().lock();
      lock.readLock().unlock();
    }
    Thread.sleep(7000);
    return b.getReadWriteLock(name).writeLock().tryLock();
  }

  public static void main(String[] args) throws Exception {
    RedissonClient a = connect(), b = connect();
    boolean control = twoWriters(a, b, false), provoked = twoWriters(a, b, true);
    if (!control && provoked) {
      System.out.println("control: without the read lock, A still held the write lock after 7 s, with a watchdog timeout of 3 s");
      System.out.println("reproduced: B got the write lock while A held it, 7 s after A had taken and released the read lock");
    } else {
      System.out.println("not reproduced: B got the lock without the read: " + control + ", with it: " + provoked);
    }
    System.exit(0);
  }
}
