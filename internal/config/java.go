package config

import "regexp"

// The Java system properties with which Kafka's users name their security files, usually in the variable KAFKA_OPTS.
const (
	JavaJAASFile           = "java.security.auth.login.config"
	JavaKerberosConfigFile = "java.security.krb5.conf"
)

// JavaProperty returns the value that the options of a JVM give a system property, without the prefix "file:", or "". As in the
// JVM, the last of several values applies.
func JavaProperty(options, name string) string {
	if options == "" {
		return ""
	}
	all := regexp.MustCompile(`-D`+regexp.QuoteMeta(name)+`==?["']?(?:file:)?([^\s"']+)`).FindAllStringSubmatch(options, -1)
	if all == nil {
		return ""
	}
	return all[len(all)-1][1]
}
