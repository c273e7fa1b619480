// A db-scheduler worker and its producer: Main setup|work|load.
// An execution is dead after four missed heartbeats of 0.5 s, and a check each second revives it.
import com.github.kagkarlsson.scheduler.Scheduler;
import com.github.kagkarlsson.scheduler.SchedulerClient;
import com.github.kagkarlsson.scheduler.SchedulerName;
import com.github.kagkarlsson.scheduler.task.FailureHandler;
import com.github.kagkarlsson.scheduler.task.helper.OneTimeTask;
import com.github.kagkarlsson.scheduler.task.helper.Tasks;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.UUID;
import javax.sql.DataSource;

public class Main {
  static final OneTimeTask<Void> TASK = Tasks.oneTime("task")
      .onFailure(new FailureHandler.OnFailureRetryLater<>(Duration.ofSeconds(1)))
      .execute((instance, context) -> {
        System.out.println("begin " + instance.getId());
        sleep(300);
        System.out.println("end " + instance.getId());
      });

  static void sleep(long millis) {
    try {
      Thread.sleep(millis);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException(e);
    }
  }

  static void setup(DataSource database) throws SQLException {
    try (var connection = database.getConnection(); var statement = connection.createStatement()) {
      statement.execute("""
          CREATE TABLE scheduled_tasks (
            task_name text, task_instance text, task_data bytea, priority smallint, version bigint NOT NULL,
            execution_time timestamptz NOT NULL, picked boolean NOT NULL, picked_by text, last_heartbeat timestamptz,
            last_success timestamptz, last_failure timestamptz, consecutive_failures int,
            PRIMARY KEY (task_name, task_instance))""");
    }
  }

  static void work(DataSource database) {
    Scheduler.create(database, TASK)
        .schedulerName(new SchedulerName.Fixed(System.getenv("HOSTNAME")))
        .threads(1)
        .pollingInterval(Duration.ofMillis(500))
        .heartbeatInterval(Duration.ofMillis(500))
        .missedHeartbeatsLimit(4)
        .registerShutdownHook()
        .build()
        .start();
  }

  static void load(DataSource database) {
    var client = SchedulerClient.Builder.create(database, TASK).build();
    while (true) {
      var id = UUID.randomUUID().toString().substring(0, 8);
      if (client.scheduleIfNotExists(TASK.instance(id), Instant.now())) {
        System.out.println(id);
      }
      sleep(500);
    }
  }

  public static void main(String[] args) throws SQLException {
    var env = System.getenv();
    var database = new HikariDataSource();
    database.setJdbcUrl("jdbc:postgresql://%s:%s/%s?sslmode=disable&socketTimeout=5"
        .formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE")));
    database.setUsername(env.get("PGUSER"));
    database.setMaximumPoolSize(3);
    switch (args[0]) {
      case "setup" -> setup(database);
      case "work" -> work(database);
      case "load" -> load(database);
      default -> throw new IllegalArgumentException("usage: Main setup|work|load");
    }
  }
}
