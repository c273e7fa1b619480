import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/** Redisson's RLock, or with the argument "read-write" its RReadWriteLock. A watchdog renews both. */
public class Adapter extends Lockproof<RLock> {
  private RedissonClient client;

  @Override
  protected void connect() {
    var config = new Config().setLockWatchdogTimeout(env.ttl.toMillis()).setCodec(StringCodec.INSTANCE);
    config.setThreads(2).setNettyThreads(2); // the defaults are for a server, and dozens of clients run at once
    config.useSingleServer().setAddress("redis://" + env.address).setConnectionMinimumIdleSize(1);
    client = Redisson.create(config);
  }

  private RLock lock(Call call) {
    if (!shared) {
      return client.getLock(call.key);
    }
    var both = client.getReadWriteLock(call.key);
    return call.shared ? both.readLock() : both.writeLock();
  }

  @Override
  protected RLock tryAcquire(Call call) {
    return reenter(lock(call), call);
  }

  @Override
  protected RLock acquire(Call call) throws InterruptedException {
    var lock = lock(call);
    lock.lockInterruptibly();
    return lock;
  }

  @Override
  protected RLock reenter(RLock lock, Call call) {
    return lock.tryLock() ? lock : null;
  }

  @Override
  protected boolean isValid(RLock lock) {
    return lock.isHeldByCurrentThread();
  }

  @Override
  protected void release(RLock lock) throws Lost {
    try {
      lock.unlock();
    } catch (IllegalMonitorStateException e) {
      throw new Lost();
    }
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "Redisson";
    adapter.shared = java.util.List.of(args).contains("read-write");
    adapter.run();
  }
}
