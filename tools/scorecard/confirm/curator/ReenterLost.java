// A holder's session ends, Curator reports LOST, and another client gets the lock. When the first thread
// acquires again, the mutex counts a reentry and succeeds without asking ZooKeeper.
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.ZooKeeper;

public class ReenterLost {
  static final String SERVER = System.getenv().getOrDefault("SERVER", "127.0.0.1:2181");

  static CuratorFramework connect() throws Exception {
    var client = CuratorFrameworkFactory.newClient(SERVER, 10000, 10000, new ExponentialBackoffRetry(500, 3));
    client.start();
    client.blockUntilConnected();
    return client;
  }

  /** Ends a session on the server, by joining it and closing it, and waits until Curator has noticed. */
  static void expire(CuratorFramework client) throws Exception {
    CountDownLatch joined = new CountDownLatch(1), lost = new CountDownLatch(1);
    client.getConnectionStateListenable().addListener((c, state) -> {
      if (state == ConnectionState.LOST) {
        lost.countDown();
      }
    });
    var session = client.getZookeeperClient().getZooKeeper();
    try (var twin = new ZooKeeper(SERVER, 10000, event -> joined.countDown(), session.getSessionId(), session.getSessionPasswd())) {
      joined.await();
    }
    if (!lost.await(30, SECONDS) || !client.blockUntilConnected(30, SECONDS)) {
      throw new IllegalStateException("the session was not replaced");
    }
  }

  static String run(boolean expires) throws Exception {
    var path = "/reenter-" + System.nanoTime();
    try (CuratorFramework first = connect(); CuratorFramework second = connect()) {
      InterProcessMutex a = new InterProcessMutex(first, path), b = new InterProcessMutex(second, path);
      a.acquire();
      if (expires) {
        expire(first);
      }
      return "B " + b.acquire(2, SECONDS) + ", A " + a.acquire(2, SECONDS);
    }
  }

  public static void main(String[] args) throws Exception {
    String control = run(false), provoked = run(true);
    if (control.equals("B false, A true") && provoked.equals("B true, A true")) {
      System.out.println("control: while A's session lasted, A reentered and B was refused");
      System.out.println("reproduced: after Curator had reported LOST to A, B got the lock, and A's next acquire returned true as well");
    } else {
      System.out.println("not reproduced: who acquired with the session alive: " + control + "; after its end: " + provoked);
    }
    System.exit(0);
  }
}
