import io.fabric8.kubernetes.client.KubernetesClientBuilder;
import io.fabric8.kubernetes.client.extended.leaderelection.LeaderCallbacks;
import io.fabric8.kubernetes.client.extended.leaderelection.LeaderElectionConfigBuilder;
import io.fabric8.kubernetes.client.extended.leaderelection.resourcelock.LeaseLock;
import java.time.Duration;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The arguments are the namespace, the Lease's name and the pod's name. */
public class Leader {
  public static void main(String[] args) {
    var timer = Executors.newSingleThreadScheduledExecutor();
    var callbacks = new LeaderCallbacks(
        () -> timer.scheduleWithFixedDelay(() -> System.out.println("tick"), 0, 200, TimeUnit.MILLISECONDS),
        () -> Runtime.getRuntime().halt(1),
        leader -> System.out.println("the leader is " + leader));
    var config = new LeaderElectionConfigBuilder()
        .withName(args[1])
        .withLock(new LeaseLock(args[0], args[1], args[2]))
        .withLeaseDuration(Duration.ofSeconds(4))
        .withRenewDeadline(Duration.ofSeconds(2))
        .withRetryPeriod(Duration.ofMillis(500))
        .withLeaderCallbacks(callbacks)
        .build();
    try (var client = new KubernetesClientBuilder().build()) {
      client.leaderElector().withConfig(config).build().run();
    } finally {
      timer.shutdownNow();
    }
  }
}
