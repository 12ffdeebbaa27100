package jocko.test;

/** One broker of a {@link JockoCluster}. Its actions throw {@link JockoException} if they fail. */
public final class Broker {
    private final Control control;
    private final int id;
    private final String address;

    Broker(Control control, int id, String address) {
        this.control = control;
        this.id = id;
        this.address = address;
    }

    /** Returns its ID, from 1. */
    public int id() {
        return id;
    }

    /** Returns its host and port. */
    public String address() {
        return address;
    }

    /** Shuts it down cleanly. */
    public void stop() {
        act("stop");
    }

    /** Ends it abruptly. Written data is kept. */
    public void kill() {
        act("kill");
    }

    /** Starts it with the same data and address. */
    public void start() {
        act("start");
    }

    /** Stops and starts it. */
    public void restart() {
        act("restart");
    }

    /** Freezes its network and disk. Connections stay open. */
    public void pause() {
        act("pause");
    }

    /** Undoes {@link #pause}. */
    public void resume() {
        act("resume");
    }

    /** Partitions it from the other brokers. Clients can still reach it. */
    public void isolate() {
        act("isolate");
    }

    /** Undoes {@link #isolate}. */
    public void rejoin() {
        act("rejoin");
    }

    /** Gives it an empty disk. It must be stopped. */
    public void loseDisk() {
        act("lose-disk");
    }

    @Override
    public String toString() {
        return "broker " + id + " at " + address;
    }

    private void act(String action) {
        control.call("POST", "/brokers/" + id + "/" + action, "{}");
    }
}
