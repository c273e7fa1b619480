import com.zaxxer.hikari.HikariDataSource;
import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.springframework.jdbc.core.JdbcTemplate;

/** ShedLock 7 on PostgreSQL: a fixed lease by the server's clock. It has no call that waits. */
public class Adapter extends Lockproof<SimpleLock> {
  private final HikariDataSource pool = new HikariDataSource();
  private LockProvider provider;

  @Override
  protected void connect() {
    if (!pool.isRunning()) {
      pool.setJdbcUrl("jdbc:postgresql://" + env.address + "/postgres?sslmode=disable");
      pool.setUsername(env.user);
      pool.setPassword(env.password);
      pool.setMinimumIdle(1); // dozens of clients run at once
    }
    var jdbc = new JdbcTemplate(pool);
    jdbc.execute("CREATE TABLE IF NOT EXISTS shedlock"
        + " (name TEXT PRIMARY KEY, lock_until TIMESTAMP, locked_at TIMESTAMP, locked_by TEXT)");
    // lockedBy is the host name by default. The clients stand for separate hosts.
    provider = new JdbcTemplateLockProvider(JdbcTemplateLockProvider.Configuration.builder()
        .withJdbcTemplate(jdbc).usingDbTime().withLockedByValue(env.owner).build());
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
    pool.close();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "ShedLock (JDBC)";
    adapter.lease = "fixed";
    adapter.run();
  }
}
