package jocko.test;

import static org.junit.platform.commons.support.AnnotationSupport.findAnnotation;
import static org.junit.platform.commons.support.AnnotationSupport.findRepeatableAnnotations;

import java.lang.reflect.Method;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.DynamicTestInvocationContext;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Implements {@link WithJocko}. All state is in JUnit's stores, so tests can run in parallel. */
final class JockoExtension implements ParameterResolver, BeforeEachCallback, AfterEachCallback, InvocationInterceptor {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(JockoExtension.class);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        // JUnit rejects a parameter that two extensions support.
        boolean isCluster = parameter.getParameter().getType() == JockoCluster.class;
        return isCluster && !(usesSpring(context) && SpringSupport.autowires(parameter, context));
    }

    @Override
    public JockoCluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return findCluster(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        findCluster(context);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        context.getExecutionException().ifPresent(failure -> attachLog(failure, context));
    }

    @Override
    public void interceptBeforeAllMethod(Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        supervise(call, context);
    }

    @Override
    public void interceptBeforeEachMethod(Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        supervise(call, context);
    }

    @Override
    public void interceptTestMethod(Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        supervise(call, context);
    }

    @Override
    public void interceptTestTemplateMethod(Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        supervise(call, context);
    }

    @Override
    public void interceptAfterEachMethod(Invocation<Void> call, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        supervise(call, context);
    }

    @Override
    public void interceptDynamicTest(Invocation<Void> call, DynamicTestInvocationContext test, ExtensionContext context) throws Throwable {
        try {
            supervise(call, context);
        } catch (Throwable failure) {
            attachLog(failure, context); // afterEach does not see the failures of dynamic tests
            throw failure;
        }
    }

    // If the cluster dies, that replaces the outcome of the call.
    private static void supervise(Invocation<Void> call, ExtensionContext context) throws Throwable {
        if (context.getTestMethod().isPresent() && usesSpring(context)) {
            findCluster(context); // Spring may have replaced its context since beforeEach
        }
        Control control = context.getStore(NAMESPACE).get(Control.class, Control.class);
        if (control == null) {
            call.proceed();
            return;
        }
        control.interruptOnDeath(Thread.currentThread());
        try {
            call.proceed();
        } finally {
            control.release(Thread.currentThread());
            if (control.hasDied()) {
                Thread.interrupted(); // the next test reuses this thread
                control.check();
            }
        }
    }

    // Unlike standard output, a suppressed exception stays with its test when tests run in parallel.
    private static void attachLog(Throwable failure, ExtensionContext context) {
        Control control = context.getStore(NAMESPACE).get(Control.class, Control.class);
        if (control != null && !control.hasDied()) {
            var log = new JockoException("jocko log:\n" + control.log());
            log.setStackTrace(new StackTraceElement[0]);
            failure.addSuppressed(log);
        }
    }

    private static JockoCluster findCluster(ExtensionContext context) {
        ExtensionContext annotated = ancestors(context)
                .filter(c -> findAnnotation(c.getElement(), WithJocko.class).isPresent()).findFirst().orElseThrow();
        WithJocko options = findAnnotation(annotated.getElement(), WithJocko.class).orElseThrow();
        JockoCluster cluster;
        if (!usesSpring(context)) {
            cluster = findOwner(options.scope(), context, annotated).getStore(NAMESPACE)
                    .getOrComputeIfAbsent(options, key -> new Resource(start(key, text -> text)), Resource.class).cluster;
        } else if (annotated.getTestMethod().isPresent() || options.scope() != WithJocko.Scope.DEFAULT) {
            throw new JockoException("Spring's application context owns the cluster: put @WithJocko on the class, without a scope");
        } else {
            cluster = SpringSupport.findCluster(context);
        }
        context.getStore(NAMESPACE).put(Control.class, cluster.control);
        return cluster;
    }

    private static ExtensionContext findOwner(WithJocko.Scope scope, ExtensionContext context, ExtensionContext annotated) {
        if (scope == WithJocko.Scope.JVM) {
            return context.getRoot();
        }
        if (scope == WithJocko.Scope.CLASS) {
            return ancestors(annotated).filter(c -> c.getTestMethod().isEmpty()).findFirst().orElseThrow();
        }
        if (context.getTestMethod().isEmpty()) {
            throw new JockoException("each test has its own cluster: a constructor, @BeforeAll or @AfterAll needs scope CLASS or JVM");
        }
        return context;
    }

    // This compares names, because Spring may not be on the class path.
    private static boolean usesSpring(ExtensionContext context) {
        return ancestors(context)
                .flatMap(c -> findRepeatableAnnotations(c.getElement(), ExtendWith.class).stream())
                .flatMap(extendWith -> Stream.of(extendWith.value()))
                .anyMatch(type -> type.getName().equals("org.springframework.test.context.junit.jupiter.SpringExtension"));
    }

    private static Stream<ExtensionContext> ancestors(ExtensionContext context) {
        return Stream.iterate(context, c -> c != null, c -> c.getParent().orElse(null));
    }

    /** Starts a cluster, after {@code resolve} has replaced the placeholders in its topics, configs and users. */
    static JockoCluster start(WithJocko options, UnaryOperator<String> resolve) {
        String[] topics = Stream.of(options.topics()).map(resolve).toArray(String[]::new);
        JockoCluster.Builder builder = JockoCluster.builder().nodes(options.nodes()).port(options.port()).topics(topics);
        List.of(options.config()).forEach(config -> builder.flag("--override=" + resolve.apply(config)));
        List.of(options.users()).forEach(user -> builder.flag("--user=" + resolve.apply(user)));
        return builder.flag("--tls=" + options.tls()).start();
    }

    // JUnit closes a CloseableResource before version 5.13, and an AutoCloseable since.
    private static final class Resource implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        final JockoCluster cluster;

        Resource(JockoCluster cluster) {
            this.cluster = cluster;
        }

        @Override
        public void close() {
            cluster.close();
        }
    }
}
