import static java.util.concurrent.TimeUnit.MILLISECONDS;

import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/**
 * The RReadWriteLock of Redisson 2.9, with fixed leases, since its watchdog cannot be configured. The argument
 * is the prefix of an address, which is "redis://" from 2.9.3 on.
 */
public class Adapter extends Lockproof<RLock> {
  String scheme;
  RedissonClient client;

  @Override
  protected void connect() {
    var config = new Config().setThreads(2).setNettyThreads(2).setCodec(StringCodec.INSTANCE);
    config.useSingleServer().setAddress(scheme + env.address).setConnectionMinimumIdleSize(1);
    client = Redisson.create(config);
  }

  @Override
  protected RLock tryAcquire(Call call) throws InterruptedException {
    var both = client.getReadWriteLock(call.key);
    return reenter(call.shared ? both.readLock() : both.writeLock(), call);
  }

  @Override
  protected RLock reenter(RLock lock, Call call) throws InterruptedException {
    return lock.tryLock(0, env.ttl.toMillis(), MILLISECONDS) ? lock : null;
  }

  @Override
  protected RLock downgrade(RLock write, Call call) throws InterruptedException, Lost {
    var read = reenter(client.getReadWriteLock(call.key).readLock(), call);
    if (read == null) {
      throw new Lost();
    }
    try {
      release(write);
    } catch (Lost | RuntimeException e) {
      read.unlock();
      throw e;
    }
    return read;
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

  @Override
  protected void disconnect() {
    client.shutdown();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.scheme = String.join("", args);
    adapter.name = "Redisson";
    adapter.lease = "fixed";
    adapter.shared = true;
    adapter.run();
  }
}
