package shop;

import static org.junit.jupiter.api.Assertions.*;

import java.nio.file.*;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import jocko.test.*;
import org.junit.jupiter.api.*;
import org.springframework.boot.test.context.SpringBootTest;

// The Go test selects among these, and checks what the runner reports.
@WithJocko(topics = "orders")
class Runner {
    static ProcessHandle findProcess() {
        return ProcessHandle.current().children().findFirst().orElseThrow();
    }

    @Test
    void assertion(JockoCluster jocko) {
        jocko.createTopic("in-the" + "-log");
        fail();
    }

    @Test
    @Timeout(2)
    void timeout(JockoCluster jocko) {
        jocko.createTopic("before-the" + "-timeout");
        jocko.waitForGroup("nobody", 1, Duration.ofHours(1));
    }

    // The producer would block for two minutes in get, or in close.
    @Test
    @Timeout(30)
    void death(JockoCluster jocko) throws Exception {
        Fault fault = jocko.addFault(FaultRule.produce().delay(Duration.ofMinutes(1)));
        CompletableFuture.runAsync(fault::waitForHits).thenRun(findProcess()::destroyForcibly);
        new Shop(jocko.bootstrapServers()).placeOrder("tea");
    }

    @Test
    @WithJocko(tls = true)
    void hang(JockoCluster jocko) throws Exception {
        Files.writeString(Path.of("hanging"), findProcess().pid() + " " + jocko.caFile());
        Thread.sleep(120_000);
    }

    @RepeatedTest(200)
    void many(JockoCluster jocko) throws Exception {
        var shop = new Shop(jocko.bootstrapServers());
        shop.placeOrder("tea");
        assertEquals(1, jocko.records("orders").size());
    }

    // This forgets to stop the cluster.
    public static void main(String[] args) {
        JockoCluster.start();
    }
}

// A listener would delay the exit by trying to leave its group.
@SpringBootTest(properties = "spring.kafka.listener.auto-startup=false")
class SpringRunner extends Runner {}
