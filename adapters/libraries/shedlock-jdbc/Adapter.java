import java.time.Duration;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** ShedLock on PostgreSQL: a fixed lease. The argument "usingDbTime" sets that option. */
public class Adapter extends Lockproof<SimpleLock> {
  private boolean usingDbTime;
  private LockProvider provider;

  @Override
  protected void connect() {
    var url = "jdbc:postgresql://" + env.address + "/postgres?sslmode=disable";
    var jdbc = new JdbcTemplate(new DriverManagerDataSource(url, env.user, env.password));
    jdbc.execute("CREATE TABLE IF NOT EXISTS shedlock"
        + " (name TEXT PRIMARY KEY, lock_until TIMESTAMP, locked_at TIMESTAMP, locked_by TEXT)");
    var builder = JdbcTemplateLockProvider.Configuration.builder().withJdbcTemplate(jdbc).withLockedByValue(env.owner);
    provider = new JdbcTemplateLockProvider((usingDbTime ? builder.usingDbTime() : builder).build());
  }

  @Override
  protected SimpleLock tryAcquire(Call call) {
    return provider.lock(new LockConfiguration(call.key, env.ttl, Duration.ZERO)).orElse(null);
  }

  @Override
  protected void release(SimpleLock lock) {
    lock.unlock();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "ShedLock (JDBC)";
    adapter.lease = "fixed";
    adapter.usingDbTime = java.util.List.of(args).contains("usingDbTime");
    adapter.run();
  }
}
