// A task ends within lockAtMostFor, but its unlock is slow to reach the database. Meanwhile the lease
// expires and the same host takes the lock again. The old unlock then ends the new lease.
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

public class LateUnlock {
  static LockProvider provider(DataSource source, String host) {
    return new JdbcTemplateLockProvider(JdbcTemplateLockProvider.Configuration.builder()
        .withJdbcTemplate(new JdbcTemplate(source)).usingDbTime().withLockedByValue(host).build());
  }

  static LockConfiguration atMost(String name, int seconds) {
    return new LockConfiguration(Instant.now(), name, Duration.ofSeconds(seconds), Duration.ZERO);
  }

  /** Reports whether host B gets the lock during host A's second lease. */
  static boolean twoHolders(DataSource database, boolean late) throws Exception {
    var name = "late-unlock-" + System.nanoTime();
    var resume = new CompletableFuture<Void>();
    var slow = new DelegatingDataSource(database) {
      @Override
      public Connection getConnection() throws SQLException {
        if (late && Thread.currentThread().getName().equals("unlock")) {
          resume.join();
        }
        return super.getConnection();
      }
    };
    LockProvider a = provider(slow, "host-a"), b = provider(database, "host-b");

    var first = a.lock(atMost(name, 2)).orElseThrow();
    var unlock = new Thread(first::unlock, "unlock");
    unlock.start();
    Thread.sleep(2500);
    a.lock(atMost(name, 600)).orElseThrow();
    resume.complete(null);
    unlock.join();
    return b.lock(atMost(name, 600)).isPresent();
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var database = new DriverManagerDataSource("jdbc:postgresql://" + env.getOrDefault("SERVER", "127.0.0.1:5432") + "/postgres",
        env.getOrDefault("SERVER_USER", "postgres"), env.get("SERVER_PASSWORD"));
    new JdbcTemplate(database).execute("CREATE TABLE IF NOT EXISTS shedlock"
        + " (name TEXT PRIMARY KEY, lock_until TIMESTAMP, locked_at TIMESTAMP, locked_by TEXT)");
    boolean control = twoHolders(database, false), provoked = twoHolders(database, true);
    if (!control && provoked) {
      System.out.println("control: with a prompt unlock, host B was refused during host A's next lease");
      System.out.println("reproduced: host B got the lock while host A held it for 10 minutes, once A's delayed unlock of an earlier lease arrived");
    } else {
      System.out.println("not reproduced: host B got the lock after a prompt unlock: " + control + ", after a late one: " + provoked);
    }
  }
}
