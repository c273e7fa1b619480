import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisClientConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;

/** ShedLock on Redis: a fixed lease. The argument "safeUpdate" sets that option. */
public class Adapter extends Lockproof<SimpleLock> {
  private boolean safeUpdate;
  private JedisConnectionFactory factory;
  private LockProvider provider;

  @Override
  protected void connect() throws ReflectiveOperationException {
    var server = new RedisStandaloneConfiguration(env.host, env.port);
    factory = new JedisConnectionFactory(server, JedisClientConfiguration.builder().usePooling().build());
    factory.afterPropertiesSet();
    var builder = new RedisLockProvider.Builder(factory);
    if (safeUpdate) { // by reflection, since versions before 6.7.0 lack it
      builder.getClass().getMethod("safeUpdate", boolean.class).invoke(builder, true);
    }
    provider = builder.build();
  }

  @Override
  protected SimpleLock tryAcquire(Call call) {
    return provider.lock(new LockConfiguration(Instant.now(), call.key, env.ttl, Duration.ZERO)).orElse(null);
  }

  @Override
  protected void release(SimpleLock lock) {
    lock.unlock();
  }

  @Override
  protected void disconnect() throws Exception {
    factory.destroy();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "ShedLock (Redis)";
    adapter.lease = "fixed";
    adapter.safeUpdate = java.util.List.of(args).contains("safeUpdate");
    adapter.run();
  }
}
