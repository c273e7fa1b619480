import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.amazonaws.services.dynamodbv2.AcquireLockOptions;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBLockClient;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBLockClientOptions;
import com.amazonaws.services.dynamodbv2.LockItem;
import com.amazonaws.services.dynamodbv2.model.LockCurrentlyUnavailableException;
import java.net.URI;
import java.time.Duration;
import java.util.Optional;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.http.apache.ApacheHttpClient;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;

/**
 * Amazon's DynamoDB Lock Client, with heartbeats in the background and a session monitor. With the argument
 * "try" it never blocks, so the kit polls.
 */
public class Adapter extends Lockproof<LockItem> {
  private DynamoDbClient dynamo;
  AmazonDynamoDBLockClient client;

  @Override
  protected void connect() {
    dynamo = DynamoDbClient.builder().endpointOverride(URI.create("http://" + env.address)).region(Region.US_EAST_1)
        .credentialsProvider(() -> AwsBasicCredentials.create(env.user, env.password))
        .httpClientBuilder(ApacheHttpClient.builder().socketTimeout(env.requestTimeout)).build();
    // The table of the run exists already, and has its own name for the key.
    var key = dynamo.describeTable(r -> r.tableName(env.namespace)).table().keySchema().get(0).attributeName();
    client = new AmazonDynamoDBLockClient(AmazonDynamoDBLockClientOptions.builder(dynamo, env.namespace).withPartitionKeyName(key)
        .withTimeUnit(MILLISECONDS).withLeaseDuration(env.ttl.toMillis()).withHeartbeatPeriod(env.renewEvery.toMillis())
        .withCreateHeartbeatBackgroundThread(true).build());
  }

  AcquireLockOptions.AcquireLockOptionsBuilder options(Call call) {
    return AcquireLockOptions.builder(call.name).withTimeUnit(MILLISECONDS).withRefreshPeriod(env.pollEvery.toMillis())
        .withSessionMonitor(env.ttl.toMillis() * 9 / 10, Optional.of(call::lost));
  }

  @Override
  protected LockItem tryAcquire(Call call) throws InterruptedException {
    try {
      return client.tryAcquireLock(options(call).withShouldSkipBlockingWait(true).build()).orElse(null);
    } catch (LockCurrentlyUnavailableException e) {
      return null;
    }
  }

  /** The documentation says to call isExpired before each operation. */
  @Override
  protected boolean isValid(LockItem lock) {
    return !lock.isExpired();
  }

  @Override
  protected void release(LockItem lock) throws Lost {
    if (!client.releaseLock(lock)) {
      throw new Lost();
    }
  }

  @Override
  protected void close() throws Exception {
    client.close();
  }

  @Override
  protected void disconnect() throws Exception {
    dynamo.close();
  }

  static class Blocking extends Adapter {
    @Override
    protected LockItem acquire(Call call) throws InterruptedException {
      return client.acquireLock(options(call).withAdditionalTimeToWaitForLock(Duration.ofDays(1).toMillis()).build());
    }
  }

  public static void main(String[] args) {
    var adapter = java.util.List.of(args).contains("try") ? new Adapter() : new Blocking();
    adapter.name = "DynamoDB Lock Client";
    adapter.lease = "renewed";
    adapter.lossCallback = true;
    adapter.run();
  }
}
