import com.github.kagkarlsson.scheduler.Scheduler;
import com.github.kagkarlsson.scheduler.SchedulerClient;
import com.github.kagkarlsson.scheduler.task.helper.OneTimeTask;
import com.github.kagkarlsson.scheduler.task.helper.Tasks;
import java.time.Duration;
import java.time.Instant;
import org.postgresql.ds.PGSimpleDataSource;

/** Submits tasks with the argument "load", and runs them with "work". */
public class App {
  public static void main(String[] args) {
    var env = System.getenv();
    var database = new PGSimpleDataSource();
    database.setUrl("jdbc:postgresql://%s:%s/%s".formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE")));
    database.setUser(env.get("PGUSER"));
    database.setPassword(env.get("PGPASSWORD"));

    OneTimeTask<Void> task = Tasks.oneTime("work").execute((instance, context) -> {
      System.out.println("begin " + instance.getId());
      sleep(300);
      System.out.println("end " + instance.getId());
    });

    if (args[0].equals("load")) {
      var client = SchedulerClient.Builder.create(database, task).build();
      while (true) {
        var id = "t" + System.currentTimeMillis();
        client.schedule(task.instance(id), Instant.now());
        System.out.println(id);
        sleep(500);
      }
    }
    // A task is dead after four heartbeats.
    Scheduler.create(database, task)
        .pollingInterval(Duration.ofMillis(500))
        .heartbeatInterval(Duration.ofMillis(500))
        .registerShutdownHook()
        .build()
        .start();
  }

  static void sleep(long millis) {
    try {
      Thread.sleep(millis);
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }
}
