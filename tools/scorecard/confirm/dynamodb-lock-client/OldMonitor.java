// The reply to a release is lost, and the client acquires the lock again. Once the session monitor of the old
// lease has fired, releasing the new lease no longer stops that lease's monitor.
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.amazonaws.services.dynamodbv2.*;
import java.net.URI;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.core.exception.RetryableException;
import software.amazon.awssdk.core.interceptor.*;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.*;

public class OldMonitor implements ExecutionInterceptor {
  static final String TABLE = "locks-" + System.nanoTime();
  static final AtomicBoolean loseReply = new AtomicBoolean();

  @Override
  public void afterTransmission(Context.AfterTransmission context, ExecutionAttributes attributes) {
    if (context.request() instanceof DeleteItemRequest && loseReply.getAndSet(false)) {
      throw RetryableException.create("the reply was lost");
    }
  }

  static AcquireLockOptions monitored(String key, Runnable callback) {
    return AcquireLockOptions.builder(key).withTimeUnit(MILLISECONDS).withSessionMonitor(2500, Optional.of(callback)).build();
  }

  /** Reports whether the monitor of a second lease fires after its successful release. */
  static boolean firesAfterRelease(AmazonDynamoDBLockClient client, boolean loseFirstReply) throws Exception {
    var key = "lock-" + loseFirstReply;
    loseReply.set(loseFirstReply);
    client.releaseLock(client.acquireLock(monitored(key, () -> {})));

    var fired = new CountDownLatch(1);
    var second = client.acquireLock(monitored(key, fired::countDown));
    if (fired.await(4000, MILLISECONDS) || !client.releaseLock(second)) {
      throw new IllegalStateException("the second lease did not last until its release");
    }
    return fired.await(4000, MILLISECONDS);
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var dynamo = DynamoDbClient.builder().endpointOverride(URI.create("http://" + env.getOrDefault("SERVER", "127.0.0.1:8000")))
        .credentialsProvider(() -> AwsBasicCredentials.create(env.getOrDefault("SERVER_USER", "a"), env.getOrDefault("SERVER_PASSWORD", "a")))
        .region(Region.US_EAST_1).overrideConfiguration(c -> c.addExecutionInterceptor(new OldMonitor())).build();
    var capacity = ProvisionedThroughput.builder().readCapacityUnits(10L).writeCapacityUnits(10L).build();
    AmazonDynamoDBLockClient.createLockTableInDynamoDB(CreateDynamoDBTableOptions.builder(dynamo, capacity, TABLE).build());
    var client = new AmazonDynamoDBLockClient(AmazonDynamoDBLockClientOptions.builder(dynamo, TABLE).withTimeUnit(MILLISECONDS)
        .withLeaseDuration(3000L).withHeartbeatPeriod(500L).withCreateHeartbeatBackgroundThread(true).build());

    boolean control = firesAfterRelease(client, false), provoked = firesAfterRelease(client, true);
    if (!control && provoked) {
      System.out.println("control: without a lost reply, the session monitor of a second lease stayed silent after its release");
      System.out.println("reproduced: when the reply to the first release was lost, the monitor of the second lease fired after its successful release");
    } else {
      System.out.println("not reproduced: the monitor fired after the release without a lost reply: " + control + ", with one: " + provoked);
    }
    System.exit(0);
  }
}
