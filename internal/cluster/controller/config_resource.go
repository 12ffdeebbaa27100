package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// resourceKind defines how the configs of one resource type are validated and changed.
type resourceKind struct {
	keys  *config.Set // nil for loggers, which have no fixed keys
	lists bool        // APPEND and SUBTRACT are supported
	check func(after map[string]string, ch *resourceChange, broker *config.Broker) error
	// exists is checked last. It is nil if the resource need not exist, or if findResource has already checked.
	exists func(img *metadata.Image, name string) error
}

var (
	groupKind = &resourceKind{
		keys: config.Groups,
		check: func(after map[string]string, ch *resourceChange, broker *config.Broker) error {
			if ch.resource.Name == "" {
				return protocol.Reject(protocol.ErrInvalidRequest,
					"Default group resources are not allowed.")
			}
			return config.CheckGroup(after, broker)
		},
	}
	clientKind = &resourceKind{
		keys: config.Clients,
		check: func(after map[string]string, ch *resourceChange, _ *config.Broker) error {
			if ch.resource.Name == "" {
				return protocol.Reject(protocol.ErrInvalidRequest,
					"Subscription name can't be empty")
			}
			return config.CheckClientMetrics(ch.set(after))
		},
	}
	loggerKind = &resourceKind{check: checkLoggers}
)

func topicKind(img *metadata.Image) *resourceKind {
	return &resourceKind{
		keys: config.Topics, lists: true,
		check: func(after map[string]string, ch *resourceChange, broker *config.Broker) error {
			if ch.resource.Name == "" {
				return protocol.Reject(protocol.ErrInvalidRequest,
					"Default topic resources are not allowed.")
			}
			if err := checkTopicName(ch.resource.Name); err != nil {
				return err
			}
			return checkTopicConfigs(img, ch.resource.Name, after, broker)
		},
		exists: checkTopicExists,
	}
}

// checkTopicConfigs validates the overrides that a new or existing topic is to have.
func checkTopicConfigs(img *metadata.Image, name string, after map[string]string, broker *config.Broker) error {
	before := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: name})
	t := img.Topic(name)
	isTiered := t != nil && img.HasTier(t.ID)
	if err := config.CheckTopicChange(before, after, broker, isTiered); err != nil {
		return err
	}
	return checkRequiredConfigs(name, before, after)
}

// brokerKind returns the kind for one broker or, if name is empty, for the cluster-wide default.
func brokerKind(img *metadata.Image, name string) *resourceKind {
	return &resourceKind{
		keys: config.Brokers, lists: true,
		check: func(after map[string]string, ch *resourceChange, broker *config.Broker) error {
			set := ch.set(after)
			err := config.CheckBroker(set, name != "")
			if err == nil && name == "" { // a broker checks its own configs against its listeners
				err = checkListenersExist(img, set, broker)
			}
			if err != nil {
				return err
			}
			return checkMinISR(img, after, ch)
		},
	}
}

// checkListenersExist rejects a cluster-wide config for a listener that neither this node nor a registered broker has.
func checkListenersExist(img *metadata.Image, set map[string]string, own *config.Broker) error {
	registered := make(map[string]bool)
	for b := range img.Brokers() {
		for _, l := range b.Listeners {
			registered[strings.ToLower(l.Name)] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		listener, _, _ := strings.Cut(strings.TrimPrefix(name, "listener.name."), ".")
		if err := own.CheckDynamicListener(name, set[name]); err != nil && !registered[listener] {
			return &config.Error{Key: name, Text: err.Error(), Request: true}
		}
	}
	return nil
}

// set returns the values that the request sets. The other values were validated when they were set.
func (ch *resourceChange) set(after map[string]string) map[string]string {
	values := make(map[string]string)
	for _, op := range ch.ops {
		if v, ok := after[op.name]; ok {
			values[op.name] = v
		}
	}
	return values
}

// checkMinISR keeps min.insync.replicas identical on all brokers while ELR is enabled, because the ELR is computed
// from it.
func checkMinISR(img *metadata.Image, after map[string]string, ch *resourceChange) error {
	key := config.MinInsyncReplicas.Name
	if img.Feature(elrFeature) == 0 {
		return nil
	}
	for _, op := range ch.ops {
		switch {
		case op.name != key:
		case ch.resource.Name != "":
			return protocol.Reject(protocol.ErrInvalidConfig,
				"Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
		case !has(after, key):
			return protocol.Reject(protocol.ErrInvalidConfig,
				"Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
		}
	}
	return nil
}

// effective returns a lookup of the effective values, given a resource's own overrides.
func (k *resourceKind) effective(own map[string]string, broker *config.Broker) config.Lookup {
	if k.keys == config.Brokers {
		return broker.WithDynamic(own, nil)
	}
	return config.Inherited{Overrides: own, Broker: broker}
}

// findResource returns the kind of a resource. For brokers and loggers it also checks that the broker exists.
func findResource(img *metadata.Image, ch *resourceChange) (*resourceKind, error) {
	r := ch.resource
	switch r.Type {
	case metadata.TopicResource:
		return topicKind(img), nil
	case metadata.BrokerResource:
		if r.Name == "" {
			return brokerKind(img, ""), nil
		}
		return brokerKind(img, r.Name), checkBrokerExists(img, r.Name)
	case metadata.BrokerLoggerResource:
		if !ch.replace { // AlterConfigs does not support loggers
			return loggerKind, checkBrokerExists(img, r.Name)
		}
	case metadata.ClientMetricsResource:
		return clientKind, nil
	case metadata.GroupResource:
		return groupKind, nil
	}
	return nil, protocol.Reject(protocol.ErrInvalidRequest, "Unknown resource type "+
		strconv.Itoa(int(r.Type)))
}

func checkTopicExists(img *metadata.Image, name string) error {
	if img.Topic(name) == nil {
		return protocol.Reject(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("The topic '%s' does not exist.", name))
	}
	return nil
}

func checkBrokerExists(img *metadata.Image, name string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return protocol.Reject(protocol.ErrInvalidRequest,
			"Node id must be an integer, but it is: "+name)
	}
	if img.Broker(metadata.BrokerID(id)) == nil {
		return protocol.Reject(protocol.ErrInvalidRequest,
			fmt.Sprintf("No broker with id %d is registered.", id))
	}
	return nil
}

// RootLogger is the name of the only logger. It matches the name of Kafka's root logger.
const RootLogger = "root"

// LogLevels are the levels of Kafka's loggers.
var LogLevels = []string{"DEBUG", "ERROR", "FATAL", "INFO", "TRACE", "WARN"}

func checkLoggers(after map[string]string, ch *resourceChange, _ *config.Broker) error {
	for _, op := range ch.ops {
		switch level := after[op.name]; {
		case op.name != RootLogger:
			return protocol.Reject(protocol.ErrInvalidConfig, "Logger "+op.name+" does not exist!")
		case op.op == deleteConfig:
			return protocol.Reject(protocol.ErrInvalidRequest,
				"Removing the log level of the root logger is not allowed")
		case !slices.Contains(LogLevels, level):
			return protocol.Reject(protocol.ErrInvalidConfig,
				fmt.Sprintf("Cannot set the log level of %s to %s as it is not a supported log level. Valid log levels are %s",
					op.name, level, strings.Join(LogLevels, ", ")))
		}
	}
	return nil
}

// checkTopicName wraps metadata.CheckTopicName with Kafka's error code and text.
func checkTopicName(name string) error {
	if name == "." || name == ".." {
		return protocol.Reject(protocol.ErrInvalidTopicException, "Topic name is invalid: '"+name+
			"' is not allowed")
	}
	if err := metadata.CheckTopicName(name); err != nil {
		text := err.Error()
		return protocol.Reject(protocol.ErrInvalidTopicException, strings.ToUpper(text[:1])+
			text[1:])
	}
	return nil
}
