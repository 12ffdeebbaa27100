package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Providers lists the config providers (KIP-421), which package provider implements.
var Providers = List{declare(Brokers, Key{
	Name: "config.providers", Type: TypeList, Mode: ClusterWide,
	Doc: "Names of the config providers that values may refer to as ${NAME:PATH:KEY}. config.providers.NAME.class selects Kafka's file, directory or environment provider, and config.providers.NAME.param.* restricts it. A dynamic value can only repeat the static one.",
})}

// Reference matches ${provider:key} and ${provider:path:key} as Kafka does. Its groups are those three parts.
var Reference = regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)

// IsProviderKey reports whether name is config.providers, or the class or a parameter of a provider.
func IsProviderKey(name string) bool { return name == Providers.Name || providerKey(name) != nil }

// providerKey returns the declaration of a provider's class or parameter, or nil for any other name.
func providerKey(name string) *Key {
	if !strings.HasPrefix(name, Providers.Name+".") {
		return nil
	}
	return &Key{Name: name, Type: TypeString, Null: true, Mode: ClusterWide, Doc: "Class or parameter of a config provider."}
}

// checkDynamicReference rejects a reference in a dynamic value that clients can observe. DescribeConfigs or an error
// would reveal the file or variable to them.
func checkDynamicReference(name, value string) error {
	if k := BrokerKey(name); k != nil && !k.Sensitive() && Reference.MatchString(value) {
		return fmt.Errorf("%s refers to a config provider, which a dynamic config may do only for a password, key or certificate", name)
	}
	return nil
}

// checkDynamicProvider rejects a dynamic config that declares a provider, unless it repeats the static declaration, as
// requests that were written for Kafka do. Otherwise a client could lift the provider's restrictions.
func (b *Broker) checkDynamicProvider(name, value string) error {
	switch {
	case !IsProviderKey(name):
		return nil
	case name == Providers.Name:
		declared := Providers.In(b.static)
		if !slices.ContainsFunc(splitList(value), func(p string) bool { return !slices.Contains(declared, p) }) {
			return nil
		}
	case strings.TrimSpace(value) == strings.TrimSpace(b.static[name]):
		return nil
	}
	return fmt.Errorf("%s differs from the broker's config file, which alone can declare config providers", name)
}
