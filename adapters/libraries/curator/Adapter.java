import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.ConnectionStateListener;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Curator's InterProcessMutex on ZooKeeper. The session is the lease. */
public class Adapter extends Lockproof<Adapter.Held> {
  record Held(InterProcessMutex mutex, ConnectionStateListener listener) {}

  private final Map<String, InterProcessMutex> mutexes = new ConcurrentHashMap<>(); // Curator says to reuse them
  private CuratorFramework client;

  @Override
  protected void connect() throws InterruptedException {
    int ttl = (int) env.ttl.toMillis();
    client = CuratorFrameworkFactory.newClient(env.address, ttl, ttl, new ExponentialBackoffRetry(ttl / 10, 3));
    client.start();
    client.blockUntilConnected();
  }

  private InterProcessMutex mutex(Call call) {
    return mutexes.computeIfAbsent("/" + call.key, path -> new InterProcessMutex(client, path));
  }

  /** Curator tells holders to watch for SUSPENDED and LOST. */
  private Held watch(Call call) {
    ConnectionStateListener listener = (c, state) -> {
      if (!state.isConnected()) {
        call.lost();
      }
    };
    client.getConnectionStateListenable().addListener(listener);
    if (!client.getZookeeperClient().isConnected()) {
      call.lost();
    }
    return new Held(mutex(call), listener);
  }

  @Override
  protected Held tryAcquire(Call call) throws Exception {
    return mutex(call).acquire(0, TimeUnit.SECONDS) ? watch(call) : null;
  }

  @Override
  protected Held acquire(Call call) throws Exception {
    mutex(call).acquire();
    return watch(call);
  }

  @Override
  protected Held reenter(Held held, Call call) throws Exception {
    return tryAcquire(call);
  }

  @Override
  protected void release(Held held) throws Exception {
    client.getConnectionStateListenable().removeListener(held.listener);
    try {
      held.mutex.release();
    } catch (IllegalMonitorStateException e) {
      throw new Lost();
    }
  }

  @Override
  protected void disconnect() throws Exception {
    client.close();
  }

  public static void main(String[] args) {
    var adapter = new Adapter();
    adapter.name = "Curator";
    adapter.lease = "renewed";
    adapter.lossCallback = true;
    adapter.run();
  }
}
