import java.io.FileReader;
import java.util.Properties;
import org.quartz.CronScheduleBuilder;
import org.quartz.DisallowConcurrentExecution;
import org.quartz.Job;
import org.quartz.JobBuilder;
import org.quartz.JobExecutionContext;
import org.quartz.JobExecutionException;
import org.quartz.SchedulerException;
import org.quartz.TriggerBuilder;
import org.quartz.impl.StdSchedulerFactory;

/** Stores the job with the argument "schedule", and is a node of the cluster with "work". */
public class App {
  @DisallowConcurrentExecution
  public static class Report implements Job {
    @Override
    public void execute(JobExecutionContext context) throws JobExecutionException {
      var id = "t" + context.getScheduledFireTime().getTime() / 1000;
      System.out.println("begin " + id);
      try {
        Thread.sleep(300);
      } catch (InterruptedException e) {
        throw new JobExecutionException(e);
      }
      System.out.println("end " + id);
    }
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var settings = new Properties();
    try (var file = new FileReader("quartz.properties")) {
      settings.load(file);
    }
    settings.put("org.quartz.dataSource.main.URL",
        "jdbc:postgresql://%s:%s/%s".formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE")));
    settings.put("org.quartz.dataSource.main.user", env.get("PGUSER"));
    settings.put("org.quartz.dataSource.main.password", env.getOrDefault("PGPASSWORD", ""));
    var scheduler = new StdSchedulerFactory(settings).getScheduler();

    if (args[0].equals("schedule")) {
      scheduler.scheduleJob(
          JobBuilder.newJob(Report.class).withIdentity("report").requestRecovery().build(),
          TriggerBuilder.newTrigger().withIdentity("report").withSchedule(CronScheduleBuilder.cronSchedule("* * * * * ?")).build());
      scheduler.shutdown();
      return;
    }
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      try {
        scheduler.shutdown(true);
      } catch (SchedulerException e) {
        e.printStackTrace();
      }
    }));
    scheduler.start();
  }
}
