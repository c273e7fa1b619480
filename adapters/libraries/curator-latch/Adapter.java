import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Curator's LeaderLatch as a lock: the leader holds it. The session is the lease. */
public class Adapter extends Lockproof<LeaderLatch> {
  private CuratorFramework client;

  @Override
  protected void connect() throws InterruptedException {
    int ttl = (int) env.ttl.toMillis();
    client = CuratorFrameworkFactory.newClient(env.address, ttl, ttl, new ExponentialBackoffRetry(ttl / 10, 3));
    client.start();
    client.blockUntilConnected();
  }

  private LeaderLatch join(Call call, long millis) throws Exception {
    var latch = new LeaderLatch(client, "/" + call.key, env.owner);
    boolean leads = false;
    latch.start();
    try {
      leads = latch.await(millis, TimeUnit.MILLISECONDS);
    } finally {
      if (!leads) {
        latch.close();
      }
    }
    return leads ? latch : null;
  }

  /** A latch can only wait, so a try waits for as long as one request may take. */
  @Override
  protected LeaderLatch tryAcquire(Call call) throws Exception {
    return join(call, env.requestTimeout.toMillis());
  }

  @Override
  protected LeaderLatch acquire(Call call) throws Exception {
    return join(call, TimeUnit.DAYS.toMillis(1));
  }

  @Override
  protected boolean isValid(LeaderLatch latch) {
    return latch.hasLeadership();
  }

  @Override
  protected void release(LeaderLatch latch) throws Exception {
    if (latch.getState() == LeaderLatch.State.STARTED) {
      latch.close();
    }
  }

  @Override
  protected void disconnect() {
    client.close();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "Curator LeaderLatch";
    adapter.lease = "renewed";
    adapter.run();
  }
}
