package jocko.test;

import java.util.HashMap;
import java.util.List;
import java.util.Objects;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/**
 * Gives each application context its own cluster. A cached context thus never loses its brokers, and its listeners cannot take
 * the records of another context. Only Spring tests load this class.
 */
final class SpringSupport implements ContextCustomizerFactory {
    private static final String BEAN = "jockoCluster";

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
        WithJocko options = TestContextAnnotationUtils.findMergedAnnotation(testClass, WithJocko.class);
        return options == null ? null : new Customizer(options);
    }

    static JockoCluster findCluster(ExtensionContext context) {
        JockoCluster cluster = SpringExtension.getApplicationContext(context).getBean(BEAN, JockoCluster.class);
        cluster.noteApplicationStarted();
        return cluster;
    }

    static boolean autowires(ParameterContext parameter, ExtensionContext context) {
        return new SpringExtension().supportsParameter(parameter, context);
    }

    // A customizer is part of the key of Spring's context cache.
    private static final class Customizer implements ContextCustomizer {
        private final WithJocko options;

        Customizer(WithJocko options) {
            this.options = options;
        }

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration config) {
            JockoCluster cluster = findOrStart(context, config);
            var properties = new HashMap<String, Object>();
            // A client's own key takes precedence, and could point the test at a real cluster.
            for (String client : List.of("", "producer.", "consumer.", "streams.")) {
                properties.put("spring.kafka." + client + "bootstrap-servers", cluster.bootstrapServers());
            }
            properties.put("spring.embedded.kafka.brokers", cluster.bootstrapServers());
            properties.put("jocko.schema-registry-url", cluster.schemaRegistryUrl());
            properties.put("jocko.ca-file", Objects.toString(cluster.caFile(), null));
            context.getEnvironment().getPropertySources().addFirst(new MapPropertySource(BEAN, properties));
        }

        private JockoCluster findOrStart(ConfigurableApplicationContext context, MergedContextConfiguration config) {
            if (config.getParent() != null && config.getParent().getContextCustomizers().contains(this)) {
                return config.getParentApplicationContext().getBean(BEAN, JockoCluster.class);
            }
            JockoCluster cluster = JockoExtension.start(options, context.getEnvironment()::resolveRequiredPlaceholders);
            var beans = (DefaultSingletonBeanRegistry) context.getBeanFactory();
            beans.registerSingleton(BEAN, cluster);
            // Beans are destroyed in reverse order, so the cluster outlives its clients.
            beans.registerDisposableBean(BEAN, cluster::close);
            return cluster;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Customizer && options.equals(((Customizer) other).options);
        }

        @Override
        public int hashCode() {
            return options.hashCode();
        }
    }
}
