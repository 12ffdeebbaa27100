package jocko.test;

import java.time.Duration;
import java.util.Map;

/** A rule that was added to a cluster. Clients retry most errors silently, so a test should check its hits. */
public final class Fault implements AutoCloseable {
    private final Control control;
    private final String path;

    Fault(Control control, int id) {
        this.control = control;
        this.path = "/faults/" + id;
    }

    /** Returns the number of requests that it has affected. */
    public int hits() {
        return control.call("GET", path, null).getInt("hits");
    }

    /** Waits up to 30 seconds for the rule's count of hits, or for one if that is unlimited. */
    public void waitForHits() {
        control.waitFor(path + "/wait", Map.of(), JockoCluster.TIMEOUT);
    }

    /** Waits up to 30 seconds for at least this many hits. */
    public void waitForHits(int hits) {
        waitForHits(hits, JockoCluster.TIMEOUT);
    }

    /** Waits for at least this many hits, and throws {@link JockoException} after the timeout. */
    public void waitForHits(int hits, Duration timeout) {
        control.waitFor(path + "/wait", Map.of("hits", hits), timeout);
    }

    /** Ends the rule. Its hits can still be read. */
    public void remove() {
        control.call("DELETE", path, null);
    }

    /** Calls {@link #remove}. */
    @Override
    public void close() {
        remove();
    }
}
