package config

import (
	"maps"
	"slices"
	"strings"
)

const (
	// ImportedFile is the configuration that `jocko import kafka` writes into a node's metadata directory.
	ImportedFile = "server.properties"
	// ImportedHeader starts the contents of ImportedFile.
	ImportedHeader = "# Converted from Apache Kafka by `jocko import kafka`.\n"
)

// MissingImportedKeys returns the sorted keys for logs, offset retention and the authorizer that an ImportedFile sets
// and static does not. Their defaults could delete records or disable ACLs. The result is nil for a file that the
// import did not write. It fails like ParseProperties.
func MissingImportedKeys(file []byte, static Lookup) (missing []string, err error) {
	if !strings.HasPrefix(string(file), ImportedHeader) {
		return nil, nil
	}
	imported, err := ParseProperties(file)
	for _, name := range slices.Sorted(maps.Keys(imported)) {
		k := Brokers.Get(name)
		if k == nil || k.Status != Supported || name == LogDirs.Name || imported[name] == "" {
			continue
		}
		required := strings.HasPrefix(name, "log.") || name == "offsets.retention.minutes" || name == AuthorizerClassName.Name
		if _, set := static.Lookup(k); required && !set {
			missing = append(missing, name)
		}
	}
	return missing, err
}
