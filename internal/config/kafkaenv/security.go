package kafkaenv

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

var (
	// secretVariable matches the variables of the apache/kafka and Confluent images that name files in secretsDir.
	secretVariable = regexp.MustCompile(`^KAFKA_SSL_((KEY|TRUST)STORE_FILENAME|(KEY|KEYSTORE|TRUSTSTORE)_CREDENTIALS)$`)

	// bitnamiVariable matches the variables of Bitnami's image that this package interprets and that are not keys.
	bitnamiVariable = regexp.MustCompile(`^KAFKA_(TLS_(TYPE|TRUSTSTORE_FILE|(.+_)?CLIENT_AUTH)|CERTIFICATE_PASSWORD|` +
		`CLIENT_(USERS|PASSWORDS)|(INTER_)?BROKER_(USER|PASSWORD)|MOUNTED_CONF_DIR)$`)

	// fileVariable matches the variables of Bitnami's image that name a file with another variable's value.
	fileVariable = regexp.MustCompile(`^(KAFKA_(CLIENT_(USERS|PASSWORDS)|INTER_BROKER_(USER|PASSWORD)|OPTS|` +
		`CERTIFICATE_PASSWORD|(KRAFT_)?CLUSTER_ID|TLS_(TYPE|CLIENT_AUTH)|CFG_SASL_ENABLED_MECHANISMS))_FILE$`)

	// securityOption matches the Java system properties that restrict TLS or the JVM's permissions.
	securityOption = regexp.MustCompile(`-D(java\.security\.(properties|manager|policy)|` +
		`(jdk\.tls|jdk\.certpath|javax\.net\.ssl)\.[\w.]+)`)

	javaOptionVariables = []string{"KAFKA_OPTS", "EXTRA_ARGS", "JDK_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS"}
)

const secretsDir = "/etc/kafka/secrets"

// readSecret returns a file's text without trailing line breaks, like the shell's $(cat path).
func readSecret(variable, path string) (string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// readFileVariables replaces each variable NAME_FILE with NAME, whose value is the file's text. As in Bitnami's image,
// that overrides NAME.
func (l *loader) readFileVariables() (err error) {
	for _, name := range l.sortedNames() {
		m := fileVariable.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		path := l.vars[name]
		delete(l.vars, name)
		if path != "" && err == nil {
			l.vars[m[1]], err = readSecret(name, path)
		}
	}
	return err
}

// checkJavaOptions rejects the JVM options that restrict security. The other ones are harmless to ignore.
func (l *loader) checkJavaOptions() error {
	for _, name := range javaOptionVariables {
		// Outside the image, only KAFKA_OPTS is meant for the broker.
		if option := securityOption.FindString(l.vars[name]); option != "" && (l.inImage || name == "KAFKA_OPTS") {
			return fmt.Errorf("%s has %s, which is not supported, and ignoring it could leave the broker unprotected. "+
				"Use the ssl.* configs instead", name, option)
		}
	}
	return nil
}

// checkPlaintext enforces ALLOW_PLAINTEXT_LISTENER=no from Bitnami's image.
func (l *loader) checkPlaintext(listeners []config.Endpoint) error {
	allow := l.vars["ALLOW_PLAINTEXT_LISTENER"]
	for _, e := range listeners {
		if e.Protocol == config.ProtocolPlaintext && !slices.Contains([]string{"", "yes", "true", "1"}, strings.ToLower(allow)) {
			return fmt.Errorf("listener %s uses PLAINTEXT, but ALLOW_PLAINTEXT_LISTENER is %s", e.Name, allow)
		}
	}
	return nil
}

// deriveTLS sets the ssl.* keys from the images' variables and mounted files.
func (l *loader) deriveTLS(listeners []config.Endpoint) error {
	if !slices.ContainsFunc(listeners, func(e config.Endpoint) bool { return e.Protocol.UsesTLS() }) {
		l.reportIneffective(`^KAFKA_(SSL_.*_(FILENAME|CREDENTIALS)$|TLS_|CERTIFICATE_)`, "No listener uses SSL or SASL_SSL.")
		return nil
	}
	for _, name := range l.sortedNames() {
		if !secretVariable.MatchString(name) || l.vars[name] == "" {
			continue
		}
		path := filepath.Join(l.Root+secretsDir, l.vars[name])
		if store, ok := strings.CutSuffix(keyOf(name), ".filename"); ok {
			l.setDefault(store+".location", path, name)
			continue
		}
		password, err := readSecret(name, path)
		if err != nil {
			return err
		}
		l.setDefault(strings.TrimSuffix(keyOf(name), ".credentials")+".password", password, name)
	}
	if l.bitnami {
		return l.deriveBitnamiTLS()
	}
	return nil
}

// reportIneffective adds a notice for each variable that matches pattern and is not a key.
func (l *loader) reportIneffective(pattern, reason string) {
	matches := regexp.MustCompile(pattern).MatchString
	for _, name := range l.sortedNames() {
		if matches(name) && (secretVariable.MatchString(name) || bitnamiVariable.MatchString(name)) {
			l.Notices = append(l.Notices, config.Notice{Key: keyOf(name), From: name, Text: reason})
		}
	}
}

// deriveBitnamiTLS sets the ssl.* keys from the files in Bitnami's certs directory. As in that image, client
// certificates are required by default; Kafka's own default would admit clients that were rejected before.
func (l *loader) deriveBitnamiTLS() error {
	const from = "Bitnami's TLS settings"
	find := func(name string) string { return findFile(l.bitnamiDirs(), "certs/"+name) }
	password := l.vars["KAFKA_CERTIFICATE_PASSWORD"]
	keystore, key, truststore := find("kafka.keystore.jks"), "", find("kafka.truststore.jks")
	switch kind := l.vars["KAFKA_TLS_TYPE"]; kind {
	case "PEM":
		keystore, key, truststore = find("kafka.keystore.pem"), find("kafka.keystore.key"), find("kafka.truststore.pem")
	case "", "JKS":
		l.setDefault("ssl.keystore.password", password, from)
		l.setDefault("ssl.truststore.password", password, from)
	default:
		return fmt.Errorf("KAFKA_TLS_TYPE is %s: want JKS or PEM", kind)
	}
	if l.values["ssl.keystore.location"]+l.values["ssl.keystore.key"] == "" {
		l.setDefault("ssl.keystore.location", keystore, from)
		l.setDefault("ssl.key.location", key, from)
	}
	if l.values["ssl.truststore.certificates"] == "" {
		l.setDefault("ssl.truststore.location", cmp.Or(l.vars["KAFKA_TLS_TRUSTSTORE_FILE"], truststore), from)
	}
	l.setDefault("ssl.key.password", password, from)
	l.setDefault("ssl.client.auth", cmp.Or(l.vars["KAFKA_TLS_CLIENT_AUTH"], "required"), "KAFKA_TLS_CLIENT_AUTH")
	for name, value := range l.vars {
		if m := listenerClientAuth.FindStringSubmatch(name); m != nil {
			l.setDefault("listener.name."+strings.ToLower(m[1])+".ssl.client.auth", value, name)
		}
	}
	return nil
}

var listenerClientAuth = regexp.MustCompile(`^KAFKA_TLS_(.+)_CLIENT_AUTH$`)

// deriveSASL sets the paths of the JAAS file and krb5.conf and, from Bitnami's user variables, the sasl.jaas.config of each SASL listener.
func (l *loader) deriveSASL(listeners []config.Endpoint) error {
	listeners = selectSASLListeners(listeners)
	if len(listeners) == 0 {
		l.reportIneffective(`_(USERS|PASSWORDS)$`, "No listener uses SASL_SSL or SASL_PLAINTEXT.")
		return nil
	}
	if err := l.deriveSecurityFiles(listeners, javaOptionVariables...); err != nil || !l.bitnami {
		return err
	}
	l.setDefault(config.SASLJAASFile.Name, findFile(l.bitnamiDirs(), "kafka_jaas.conf"), "Bitnami's JAAS file")
	return l.deriveBitnamiUsers(listeners, config.SASLJAASFile.IsSet(l.values))
}

// deriveSecurityFiles sets sasl.jaas.file and sasl.kerberos.config.file, each from the first of the variables that has its JVM
// option. It fails if a listener uses Kerberos and an option sets the default realm, which decides the names of users.
func (l *loader) deriveSecurityFiles(saslListeners []config.Endpoint, variables ...string) error {
	usesKerberos := slices.ContainsFunc(saslListeners, func(e config.Endpoint) bool {
		return slices.Contains(config.SASLEnabledMechanisms.In(config.ForListener(l.values, e.Name)), sasl.GSSAPI)
	})
	for _, name := range variables {
		l.setDefault(config.SASLJAASFile.Name, config.JavaProperty(l.vars[name], config.JavaJAASFile), name)
		if !usesKerberos {
			continue
		}
		l.setDefault(config.KerberosConfigFile.Name, config.JavaProperty(l.vars[name], config.JavaKerberosConfigFile), name)
		if realm := config.JavaProperty(l.vars[name], "java.security.krb5.realm"); realm != "" {
			return fmt.Errorf("%s has -Djava.security.krb5.realm, which is not supported: remove the option, and set "+
				"default_realm = %s in krb5.conf", name, realm)
		}
	}
	return nil
}

// ScriptSettings returns the settings that a node with the given config takes from the variables of kafka-server-start.sh, such as
// KAFKA_OPTS. It fails if those variables have a security option that is not supported.
func ScriptSettings(values config.Map, environ []string) ([]config.Setting, error) {
	return newLoader(Host{}, environ).completeFromScriptVariables(values)
}

// completeFromScriptVariables implements config.Input.Complete for an environment that defines no broker. It applies
// only the JAAS file and krb5.conf, as kafka-server-start.sh would for a broker with a SASL listener.
func (l *loader) completeFromScriptVariables(values config.Map) ([]config.Setting, error) {
	l.values = maps.Clone(values)
	endpoints, err := config.ParseEndpoints(l.values)
	if err != nil {
		return nil, nil // config.Load reports the error.
	}
	listeners := selectSASLListeners(endpoints.Listen)
	if len(listeners) == 0 {
		return nil, nil
	}
	if err := l.deriveSecurityFiles(listeners, "KAFKA_OPTS", "EXTRA_ARGS"); err != nil || len(l.derived) == 0 {
		return nil, err
	}
	return l.derived, l.checkJavaOptions() // the variable is evidently meant for the broker
}

func selectSASLListeners(listeners []config.Endpoint) []config.Endpoint {
	return slices.DeleteFunc(slices.Clone(listeners), func(e config.Endpoint) bool { return !e.Protocol.UsesSASL() })
}

// deriveBitnamiUsers defines the users of KAFKA_CLIENT_USERS for PLAIN and SCRAM. Unlike Bitnami's image, it has no
// default passwords.
func (l *loader) deriveBitnamiUsers(listeners []config.Endpoint, hasJAASFile bool) error {
	const from = "KAFKA_CLIENT_USERS"
	l.setDefault(config.SASLEnabledMechanisms.Name, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "Bitnami's default")
	split := func(s string) []string {
		return strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(",; \t", r) })
	}
	names := split(cmp.Or(l.vars["KAFKA_BROKER_USER"], l.vars[from]))
	passwords := split(cmp.Or(l.vars["KAFKA_BROKER_PASSWORD"], l.vars["KAFKA_CLIENT_PASSWORDS"]))
	if len(names) == 0 && len(passwords) > 0 {
		names = []string{"user"}
	}
	if len(names) != len(passwords) {
		return errors.New("KAFKA_CLIENT_PASSWORDS must have one password for each of KAFKA_CLIENT_USERS; there is no default")
	}
	clients := make(map[string]string)
	for i, name := range names {
		clients[name] = passwords[i]
	}
	// Jocko's brokers do not log in to each other, but administrators often use this account.
	all := maps.Clone(clients)
	if password := l.vars["KAFKA_INTER_BROKER_PASSWORD"]; password != "" {
		name := cmp.Or(l.vars["KAFKA_INTER_BROKER_USER"], "user")
		all[name] = cmp.Or(all[name], password)
	}
	for _, e := range listeners {
		mechanisms := config.SASLEnabledMechanisms.In(config.ForListener(l.values, e.Name))
		if slices.Contains(mechanisms, sasl.SCRAMSHA256) || slices.Contains(mechanisms, sasl.SCRAMSHA512) {
			if strings.HasPrefix(l.values["sasl.mechanism.inter.broker.protocol"], "SCRAM") {
				l.Users = all
			} else {
				l.Users = clients
			}
		}
		if hasJAASFile || !slices.Contains(mechanisms, sasl.Plain) {
			continue
		}
		users := clients
		if strings.EqualFold(e.Name, cmp.Or(l.values[config.InterBrokerListenerName.Name], "INTERNAL")) {
			users = all
		}
		if len(users) == 0 {
			if config.SASLJAASConfig.In(config.ForMechanism(l.values, e.Name, sasl.Plain)) != "" {
				continue
			}
			return fmt.Errorf("listener %s has no users: set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS; there is no default", e.Name)
		}
		login := sasl.JAAS{Module: sasl.PlainLoginModule, Options: make(map[string]string)}
		for name, password := range users {
			login.Options["user_"+name] = password
		}
		l.setDefault("listener.name."+strings.ToLower(e.Name)+".plain."+config.SASLJAASConfig.Name, login.Format(), from)
	}
	return nil
}
