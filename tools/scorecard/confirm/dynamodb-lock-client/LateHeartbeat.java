// A heartbeat is delayed until its lease has expired and the client has acquired the lock again. When
// DynamoDB refuses it, the client stops the heartbeats of the new lease.
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.amazonaws.services.dynamodbv2.*;
import java.net.URI;
import java.util.concurrent.*;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.core.interceptor.*;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.*;

public class LateHeartbeat implements ExecutionInterceptor {
  static final String TABLE = "locks-" + System.nanoTime();
  static volatile CompletableFuture<Void> deliver;

  @Override
  public void beforeTransmission(Context.BeforeTransmission context, ExecutionAttributes attributes) {
    if (context.request() instanceof UpdateItemRequest) {
      deliver.join();
    }
  }

  static AmazonDynamoDBLockClient client(DynamoDbClient dynamo) {
    return new AmazonDynamoDBLockClient(AmazonDynamoDBLockClientOptions.builder(dynamo, TABLE).withTimeUnit(MILLISECONDS)
        .withLeaseDuration(3000L).withHeartbeatPeriod(500L).withCreateHeartbeatBackgroundThread(true).build());
  }

  /**
   * Reports whether B takes A's second lease, which A acquires in the given thread. The old heartbeat arrives before
   * that acquire, or if late, after.
   */
  static boolean taken(DynamoDbClient dynamo, boolean late, Executor thread) throws Exception {
    var options = AcquireLockOptions.builder("lock-" + System.nanoTime()).withTimeUnit(MILLISECONDS).withAdditionalTimeToWaitForLock(5000L).build();
    AmazonDynamoDBLockClient a = client(dynamo), b = client(dynamo);
    deliver = new CompletableFuture<>();
    a.acquireLock(options);
    Thread.sleep(4000); // the lease expires
    if (!late) {
      deliver.complete(null);
      Thread.sleep(1000);
    }
    var again = new FutureTask<>(() -> a.acquireLock(options));
    thread.execute(again);
    again.get();
    deliver.complete(null);
    return b.tryAcquireLock(options).isPresent();
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var dynamo = DynamoDbClient.builder().endpointOverride(URI.create("http://" + env.getOrDefault("SERVER", "127.0.0.1:8000")))
        .credentialsProvider(() -> AwsBasicCredentials.create(env.getOrDefault("SERVER_USER", "a"), env.getOrDefault("SERVER_PASSWORD", "a")))
        .region(Region.US_EAST_1).overrideConfiguration(c -> c.addExecutionInterceptor(new LateHeartbeat())).build();
    var capacity = ProvisionedThroughput.builder().readCapacityUnits(10L).writeCapacityUnits(10L).build();
    AmazonDynamoDBLockClient.createLockTableInDynamoDB(CreateDynamoDBTableOptions.builder(dynamo, capacity, TABLE).build());

    Executor same = Runnable::run, another = Executors.newSingleThreadExecutor();
    boolean control = taken(dynamo, false, same) || taken(dynamo, false, another);
    boolean provoked = taken(dynamo, true, same) && taken(dynamo, true, another);
    if (!control && provoked) {
      System.out.println("control: when the delayed heartbeat arrived before A acquired again, A kept its new lease of 3 s while B tried for 8 s");
      System.out.println("reproduced: when a heartbeat of A's expired lease arrived after A had acquired again, in the same thread or another, the new lease was not renewed, and B took it");
    } else {
      System.out.println("not reproduced: B took the lock if the heartbeat came before the second acquire: " + control + ", after it: " + provoked);
    }
    System.exit(0);
  }
}
