package jocko.test;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Runs a {@link JockoCluster} for JUnit tests, and passes it to parameters of that type. A failed test gets the brokers' log, and a
 * test whose cluster dies is interrupted and fails with the cause. The annotation nearest to a test applies.
 *
 * <p>On a Spring test class, the cluster is a bean that lives as long as the application context. It sets
 * {@code spring.kafka.bootstrap-servers}, {@code jocko.schema-registry-url} and, with TLS, {@code jocko.ca-file}. Spring resolves
 * the placeholders in {@link #config}, {@link #users} and {@link #topics}. {@link JockoCluster#reset} returns to the state in which
 * the application has finished starting.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(JockoExtension.class)
public @interface WithJocko {
    /** The number of brokers, from 1 to 9. */
    int nodes() default 1;

    /** The first broker's port; 0 selects free ports. */
    int port() default 0;

    /** Broker configs, each as {@code KEY=VALUE}. */
    String[] config() default {};

    /** Users, each as {@code NAME:PASSWORD}. With any, clients need SASL. */
    String[] users() default {};

    /** Whether clients need TLS. */
    boolean tls() default false;

    /** Topics to create. The config {@code num.partitions} sets their partitions. */
    String[] topics() default {};

    /** Which tests share the cluster. */
    Scope scope() default Scope.DEFAULT;

    /** The lifetime of a cluster. */
    enum Scope {
        /** One for each test or, with Spring, for each application context. Spring tests allow no other scope. */
        DEFAULT,
        /** One for the class, including its nested classes. */
        CLASS,
        /** One for all tests in this JVM that have an equal annotation. */
        JVM
    }
}
