package shop;

import static org.assertj.core.api.Assertions.*;

import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import jocko.test.*;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.*;
import org.springframework.beans.factory.annotation.*;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.test.context.*;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;

// These classes run in parallel. Tests must get the same cluster exactly if they name the same owner.
abstract class Scopes {
    static final Map<String, JockoCluster> clusters = new ConcurrentHashMap<>();

    static void assertOwner(String owner, JockoCluster jocko) {
        assertThat(clusters.computeIfAbsent(owner, key -> jocko)).isSameAs(jocko);
        assertThat(List.copyOf(clusters.values())).doesNotHaveDuplicates();
    }
}

@WithJocko(scope = WithJocko.Scope.CLASS)
class ScopeClass extends Scopes {
    @BeforeAll
    static void before(JockoCluster jocko) {
        assertOwner("class", jocko);
    }

    @Nested
    class Inner {
        @Test
        void shares(JockoCluster jocko) {
            assertOwner("class", jocko);
        }

        @RepeatedTest(2)
        @WithJocko
        void overrides(JockoCluster jocko, TestInfo test) {
            assertOwner(test.getDisplayName(), jocko);
        }
    }
}

@WithJocko(scope = WithJocko.Scope.JVM)
class ScopeJvm extends Scopes {
    @Test
    void shares(JockoCluster jocko) {
        assertOwner("JVM", jocko);
    }
}

class ScopeJvmAgain extends ScopeJvm {}

@SpringBootTest(properties = "spring.kafka.consumer.bootstrap-servers=127.0.0.1:1")
@WithJocko(topics = "orders")
class ScopeSpring extends Scopes {
    @Autowired KafkaTemplate<String, String> kafka;
    @Value("${jocko.schema-registry-url}") String registry;

    @Test
    void consumes(JockoCluster jocko, @Autowired JockoCluster bean) throws Exception {
        assertOwner("Spring " + getClass().getAnnotation(WithJocko.class), jocko);
        assertThat(bean).isSameAs(jocko);
        assertThat(registry).isEqualTo(jocko.schemaRegistryUrl());
        jocko.waitForGroup("billing");
        jocko.waitForGroup("billing", 1);
        kafka.send("orders", "tea").get();
        jocko.waitForZeroLag("billing");
    }
}

class ScopeSpringCached extends ScopeSpring {
    @Nested
    class Inner {
        @Test
        void shares(JockoCluster jocko) throws Exception {
            consumes(jocko, jocko);
        }
    }
}

@WithJocko(topics = {"orders", "${shop.topic:refunds}"})
class ScopeSpringOther extends ScopeSpring {}

@SpringBootTest(properties = "shop.partitions=2")
@WithJocko(topics = "orders", config = "num.partitions=${shop.partitions}")
class ScopeSpringReset {
    @TestConfiguration
    static class Topics {
        @Bean
        NewTopic refunds() {
            return new NewTopic("refunds", 3, (short) 1);
        }

        @Bean
        ApplicationRunner audit(JockoCluster jocko) {
            return arguments -> jocko.createTopic("audit");
        }
    }

    @RepeatedTest(4)
    void keepsTheApplicationRunning(JockoCluster jocko, RepetitionInfo repetition) {
        jocko.reset();
        jocko.leader("refunds", 2);
        jocko.leader("audit", 0);
        String item = "item " + repetition.getCurrentRepetition();
        jocko.produce(NewRecord.to("orders").value(item).partition(1));
        jocko.waitForZeroLag("billing", "orders");
        assertThat(jocko.records("invoices", 1)).extracting(JockoRecord::value).containsExactly("invoice for " + item);
        if (repetition.getCurrentRepetition() == 2) {
            jocko.broker(1).kill();
        }
    }
}

@SpringBootTest
@WithJocko(topics = "orders")
@DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD)
class ScopeSpringDirty {
    static JockoCluster previous;

    @RepeatedTest(2)
    void replaces(JockoCluster jocko) {
        jocko.waitForGroup("billing");
        if (previous != null) {
            Calls.assertFails(() -> previous.createTopic("orders"), "closed");
        }
        previous = jocko;
    }
}
