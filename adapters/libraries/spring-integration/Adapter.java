import java.util.concurrent.locks.Lock;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisClientConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Spring Integration's RedisLockRegistry: a fixed, reentrant lease on one Redis server. */
public class Adapter extends Lockproof<Lock> {
  private JedisConnectionFactory factory;
  private RedisLockRegistry registry;

  @Override
  protected void connect() {
    var server = new RedisStandaloneConfiguration(env.host, env.port);
    factory = new JedisConnectionFactory(server, JedisClientConfiguration.builder().usePooling().build());
    factory.afterPropertiesSet();
    registry = new RedisLockRegistry(factory, env.namespace, env.ttl.toMillis());
  }

  @Override
  protected Lock tryAcquire(Call call) {
    return reenter(registry.obtain(call.name), call);
  }

  @Override
  protected Lock reenter(Lock lock, Call call) {
    if (!lock.tryLock()) {
      return null;
    }
    return lock;
  }

  @Override
  protected void release(Lock lock) throws Lost {
    try {
      lock.unlock();
    } catch (IllegalStateException e) {
      throw new Lost();
    }
  }

  @Override
  protected void disconnect() throws Exception {
    factory.destroy();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "Spring Integration";
    adapter.lease = "fixed";
    adapter.run();
  }
}
