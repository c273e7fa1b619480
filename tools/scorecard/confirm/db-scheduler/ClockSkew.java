// A scheduler whose clock is ahead takes the execution of another for dead, although no heartbeat is missing.
import com.github.kagkarlsson.scheduler.Scheduler;
import com.github.kagkarlsson.scheduler.task.helper.OneTimeTask;
import com.github.kagkarlsson.scheduler.task.helper.Tasks;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.postgresql.ds.PGSimpleDataSource;

public class ClockSkew {
  static final PGSimpleDataSource DATABASE = new PGSimpleDataSource();

  static String createTable() throws Exception {
    var table = "tasks_" + System.nanoTime();
    try (var connection = DATABASE.getConnection()) {
      connection.createStatement().execute("CREATE TABLE " + table + """
          (task_name text, task_instance text, task_data bytea, priority smallint, version bigint, execution_time timestamptz,
           picked boolean, picked_by text, last_heartbeat timestamptz, last_success timestamptz, last_failure timestamptz,
           consecutive_failures int, PRIMARY KEY (task_name, task_instance))""");
    }
    return table;
  }

  /** Starts a scheduler for which an execution is dead after 4 s without a heartbeat. */
  static Scheduler start(String table, OneTimeTask<Void> task, int secondsAhead) {
    var scheduler = Scheduler.create(DATABASE, task).tableName(table).clock(() -> Instant.now().plusSeconds(secondsAhead))
        .pollingInterval(Duration.ofMillis(500)).heartbeatInterval(Duration.ofSeconds(1)).missedHeartbeatsLimit(4).build();
    scheduler.start();
    return scheduler;
  }

  /** Reports whether a task that is still running begins again within 15 s of the start of a second scheduler. */
  static boolean runsTwice(int secondsAhead) throws Exception {
    var table = createTable();
    var begun = new Semaphore(0);
    var task = Tasks.oneTime("task").execute((instance, context) -> {
      begun.release();
      new CompletableFuture<Void>().join(); // until the program exits
    });
    start(table, task, 0).scheduleIfNotExists(task.instance("1"), Instant.now());
    begun.acquire();
    start(table, task, secondsAhead);
    return begun.tryAcquire(15, TimeUnit.SECONDS);
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    DATABASE.setUrl("jdbc:postgresql://" + env.getOrDefault("SERVER", "127.0.0.1:5432") + "/postgres");
    DATABASE.setUser(env.getOrDefault("SERVER_USER", "postgres"));
    DATABASE.setPassword(env.get("SERVER_PASSWORD"));

    boolean control = runsTwice(0), provoked = runsTwice(8);
    if (!control && provoked) {
      System.out.println("control: with equal clocks, the task ran for 15 s and did not begin again");
      System.out.println("reproduced: with one clock 8 s ahead, and 4 s allowed between heartbeats, a task began again while it was still running");
    } else {
      System.out.println("not reproduced: the task ran twice with equal clocks: " + control + ", with one ahead: " + provoked);
    }
    System.exit(0);
  }
}
