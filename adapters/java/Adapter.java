import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.OverlappingFileLockException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.HashMap;
import java.util.Map;

/**
 * A lock under test: a lock on a file. Put your library in its place, at the four marks.
 *
 * <p>Lockproof.java lists what else an adapter can have: waiting, tokens, read locks, reentrancy.
 * So does adapters/README.md in Lockproof's repository.
 */
public class Adapter extends Lockproof<FileLock> {
  // Closing any channel of a file would release the process's lock on it, so each file stays open.
  private final Map<String, FileChannel> files = new HashMap<>();

  Adapter() {
    name = "FileLock in Java";
    lease = "connection"; // or "fixed" if it expires, "renewed" if it is renewed, "permanent" if it outlasts a crash
  }

  @Override
  protected void connect() {
    // EDIT 1: connect to env.host and env.port, and to no other address.
    if (env.directory == null) {
      throw new IllegalStateException("this lock needs --backend none");
    }
  }

  @Override
  protected FileLock tryAcquire(Call call) throws IOException {
    // EDIT 2: try once to acquire call.key, for env.ttl. Return null if it is held.
    // If the lease expires and nothing renews it, add call.validFor(env.ttl).
    synchronized (files) {
      if (!files.containsKey(call.key)) {
        files.put(call.key, FileChannel.open(Path.of(env.directory, call.key), StandardOpenOption.CREATE, StandardOpenOption.WRITE));
      }
      try {
        return files.get(call.key).tryLock();
      } catch (OverlappingFileLockException heldByAnotherThread) {
        return null;
      }
    }
  }

  @Override
  protected void release(FileLock lock) throws IOException {
    // EDIT 3: release what tryAcquire returned. Throw new Lost() if it was no longer held.
    lock.release();
  }

  // EDIT 4: if the library can tell a holder of a loss, override isValid(lock), or set
  // lossCallback = true and have the library call call.lost().

  public static void main(String[] args) {
    new Adapter().run();
  }
}
