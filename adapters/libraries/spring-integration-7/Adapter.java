import java.util.ConcurrentModificationException;
import java.util.concurrent.locks.Lock;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Spring Integration 7's RedisLockRegistry: a reentrant lease that a scheduler renews. It has no loss signal. */
public class Adapter extends Lockproof<Lock> {
  private JedisConnectionFactory factory;
  private ThreadPoolTaskScheduler scheduler;
  private RedisLockRegistry registry;

  @Override
  protected void connect() {
    factory = new JedisConnectionFactory(new RedisStandaloneConfiguration(env.host, env.port));
    factory.afterPropertiesSet();
    try (var connection = factory.getConnection()) {
      connection.ping(); // the factory connects on first use
    }
    scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    registry = new RedisLockRegistry(factory, env.namespace, env.ttl);
    registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
    registry.setRenewalTaskScheduler(scheduler);
  }

  @Override
  protected Lock tryAcquire(Call call) {
    return reenter(registry.obtain(call.name), call);
  }

  @Override
  protected Lock acquire(Call call) throws InterruptedException {
    var lock = registry.obtain(call.name);
    lock.lockInterruptibly();
    return lock;
  }

  @Override
  protected Lock reenter(Lock lock, Call call) {
    return lock.tryLock() ? lock : null;
  }

  @Override
  protected void release(Lock lock) throws Lost {
    try {
      lock.unlock();
    } catch (ConcurrentModificationException | IllegalStateException e) { // expired, or not held by this thread
      throw new Lost();
    }
  }

  @Override
  protected void disconnect() throws Exception {
    factory.destroy();
    scheduler.shutdown();
    registry.destroy();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "Spring Integration";
    adapter.lease = "renewed";
    adapter.run();
  }
}
