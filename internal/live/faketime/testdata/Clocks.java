import java.nio.channels.Selector;
import java.util.Date;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;

/** For each line of input, waits in every way, and prints: wall clock, monotonic clock, shortest wait. */
public class Clocks {
    static final long WAIT_MS = 50;

    interface Wait {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        Object monitor = new Object();
        List<Wait> waits = List.of(
            () -> Thread.sleep(WAIT_MS),
            () -> { synchronized (monitor) { monitor.wait(WAIT_MS); } },
            () -> LockSupport.parkNanos(WAIT_MS * 1_000_000),
            () -> LockSupport.parkUntil(System.currentTimeMillis() + WAIT_MS),
            () -> { try (Selector selector = Selector.open()) { selector.select(WAIT_MS); } });
        for (Scanner in = new Scanner(System.in); in.hasNextLine(); in.nextLine()) {
            long wall = new Date().getTime() * 1_000_000;
            long shortest = Long.MAX_VALUE;
            for (Wait wait : waits) {
                long began = System.nanoTime();
                wait.run();
                shortest = Math.min(shortest, System.nanoTime() - began);
            }
            System.out.println(wall + " " + System.nanoTime() + " " + shortest);
        }
    }
}
