package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/kerberos"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// Names of the client properties for Kerberos. The keytab and the principal have librdkafka's names, and take precedence over the
// options of a Krb5LoginModule.
const (
	KerberosKeytab      = kerberosPrefix + "keytab"
	KerberosPrincipal   = kerberosPrefix + "principal"
	KerberosConfigFile  = kerberosPrefix + "config.file"
	kerberosServiceName = kerberosPrefix + "service.name"
	kerberosPrefix      = "sasl.kerberos."
)

// javaOptionsVariable has the JVM options of Kafka's tools.
const javaOptionsVariable = "KAFKA_OPTS"

// defaultServiceName is the service name of nearly all Kafka clusters, and the default in librdkafka.
const defaultServiceName = "kafka"

// impliesKerberos reports whether properties without sasl.mechanism are meant for GSSAPI, which is the default of Java and librdkafka.
func impliesKerberos(p config.Map) bool {
	if text := p[SASLJAASConfig]; text != "" {
		jaas, _ := sasl.ParseJAAS(text) // newLogin reports an error
		return jaas.Module == sasl.Krb5LoginModule
	}
	hasJAASFile := config.JavaProperty(os.Getenv(javaOptionsVariable), config.JavaJAASFile) != ""
	return p[kerberosServiceName] != "" || p[KerberosKeytab] != "" || hasJAASFile
}

// newKerberosLogin returns GSSAPI with a keytab or, if the properties name none, with the ticket cache of kinit. jaas is the
// parsed sasl.jaas.config, or the zero value. As for Kafka's tools, the variable KAFKA_OPTS can name a JAAS file and krb5.conf.
func newKerberosLogin(p config.Map, jaas sasl.JAAS) (Login, error) {
	javaOptions := os.Getenv(javaOptionsVariable)
	keytab := strings.TrimSpace(p[KerberosKeytab])
	if path := config.JavaProperty(javaOptions, config.JavaJAASFile); jaas.Module == "" && keytab == "" && path != "" {
		var err error
		if jaas, err = readKerberosClientEntry(path, javaOptions); err != nil {
			return nil, fmt.Errorf("the JAAS file in KAFKA_OPTS: %w", err)
		}
	}
	if jaas.Module != "" && jaas.Module != sasl.Krb5LoginModule {
		return nil, fmt.Errorf("%s: the login module for GSSAPI must be %s", SASLJAASConfig, sasl.Krb5LoginModule)
	}
	isEnabled := func(option string) bool { return strings.EqualFold(jaas.Options[option], "true") }
	// Java would ignore keyTab without useKeyTab, but the user's ticket cache may belong to another principal than was meant.
	moduleUsesKeytab := isEnabled("useKeyTab") || jaas.Options["useKeyTab"] == "" && jaas.Options["keyTab"] != ""
	moduleUsesCache := isEnabled("useTicketCache") || !moduleUsesKeytab
	options := kerberos.InitiatorOptions{
		UseKeytab:      keytab != "" || moduleUsesKeytab,
		Keytab:         cmp.Or(keytab, jaas.Options["keyTab"]),
		UseTicketCache: keytab == "" && moduleUsesCache,
		Principal:      cmp.Or(strings.TrimSpace(p[KerberosPrincipal]), jaas.Options["principal"]),
		TicketCache:    jaas.Options["ticketCache"],
		ServiceName:    cmp.Or(strings.TrimSpace(p[kerberosServiceName]), jaas.Options["serviceName"], defaultServiceName),
		ConfigFile:     cmp.Or(strings.TrimSpace(p[KerberosConfigFile]), config.JavaProperty(javaOptions, config.JavaKerberosConfigFile)),
	}
	if !options.UseTicketCache && options.Principal == "" {
		return nil, fmt.Errorf("GSSAPI with a keytab needs a principal: set %s, or the login module's option principal", KerberosPrincipal)
	}
	// An empty value comes from an unset variable, and the ticket cache may be anyone's.
	for _, name := range []string{SASLJAASConfig, KerberosKeytab} {
		if value, isSet := p[name]; isSet && strings.TrimSpace(value) == "" && jaas.Module == "" && options.Principal == "" {
			return nil, fmt.Errorf("%s is empty: give it a value, or remove it to log in with the ticket of kinit", name)
		}
	}
	initiator, err := kerberos.NewInitiator(options)
	if err != nil {
		return nil, err
	}
	return kerberosLogin{initiator}, nil
}

// UseTicketCache makes p log in with the ticket of kinit, unless p has other credentials for Kerberos.
func UseTicketCache(p config.Map) {
	if jaas, _ := sasl.ParseJAAS(p[SASLJAASConfig]); jaas.Module != sasl.Krb5LoginModule {
		p[SASLJAASConfig] = sasl.Krb5LoginModule + " required useTicketCache=true;"
	}
}

// readKerberosClientEntry returns the Krb5LoginModule in the KafkaClient entry of a JAAS file, or the zero value if there is none. It
// fails for a file without any entry.
func readKerberosClientEntry(path, javaOptions string) (sasl.JAAS, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return sasl.JAAS{}, err
	}
	entries, err := sasl.ParseJAASFile(string(text))
	if err != nil {
		return sasl.JAAS{}, fmt.Errorf("%s: %w", path, err)
	}
	if len(entries) == 0 {
		return sasl.JAAS{}, fmt.Errorf("%s is empty", path)
	}
	modules := entries["KafkaClient"]
	if i := slices.IndexFunc(modules, func(j sasl.JAAS) bool { return j.Module == sasl.Krb5LoginModule }); i >= 0 {
		for name, value := range modules[i].Options {
			modules[i].Options[name] = expandJavaProperties(value, javaOptions)
		}
		return modules[i], nil
	}
	return sasl.JAAS{}, nil
}

var javaPropertyReference = regexp.MustCompile(`\$\{[^}]+\}`)

// expandJavaProperties replaces references such as ${user.home} in a value of a JAAS file. It keeps those that it does not know.
func expandJavaProperties(value, javaOptions string) string {
	home, _ := os.UserHomeDir() // Without one, the reference stays.
	builtIn := map[string]string{"user.home": home, "user.dir": ".", "/": string(os.PathSeparator), "file.separator": string(os.PathSeparator)}
	return javaPropertyReference.ReplaceAllStringFunc(value, func(reference string) string {
		name := reference[len("${") : len(reference)-len("}")]
		return cmp.Or(config.JavaProperty(javaOptions, name), builtIn[name], reference)
	})
}

// kerberosLogin adapts an Initiator to kgo.
type kerberosLogin struct{ initiator *kerberos.Initiator }

// Name implements sasl.Mechanism.
func (kerberosLogin) Name() string { return sasl.GSSAPI }

// Authenticate implements sasl.Mechanism. It fails if there is no ticket for the broker at addr.
func (l kerberosLogin) Authenticate(ctx context.Context, addr string) (kgosasl.Session, []byte, error) {
	host, _, _ := net.SplitHostPort(addr) // the client has connected to addr
	login, message, err := l.initiator.Begin(ctx, host)
	return &kerberosSession{login: login}, message, err
}

// NoteOutcome implements Login.
func (l kerberosLogin) NoteOutcome(addr string, err error) {
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		host, _, _ := net.SplitHostPort(addr) // the client has connected to addr
		l.initiator.NoteRejection(host)
	}
}

// Renew implements Login.
func (l kerberosLogin) Renew() *renewal.Error { return l.initiator.Renew() }

type kerberosSession struct {
	login           *kerberos.ClientLogin
	hasAcknowledged bool // an empty challenge
}

// Challenge implements sasl.Session. The client must still send the response, although the session is done.
func (s *kerberosSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	// Redpanda responds to the ticket with an empty message, and makes its offer only after an empty reply.
	if len(challenge) == 0 && !s.hasAcknowledged {
		s.hasAcknowledged = true
		return false, []byte{}, nil
	}
	response, err = s.login.Finish(challenge)
	return true, response, err
}
