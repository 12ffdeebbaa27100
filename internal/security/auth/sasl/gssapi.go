package sasl

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/kerberos"
	"github.com/travisjeffery/jocko/internal/security/auth/mapping"
)

// kerberosService implements GSSAPI (RFC 4752) on one listener.
type kerberosService struct {
	acceptor *kerberos.Acceptor
	rules    mapping.KerberosRules
}

// newKerberosService reads the keytab that the options of a Krb5LoginModule name. module is nil if there is no such module. The
// module's other options control how a Java broker logs in to the KDC, which Jocko does not need to do.
func newKerberosService(cfg config.Scoped, listener string, module map[string]string, o Options) (*kerberosService, error) {
	listenerPrefix := "listener.name." + strings.ToLower(listener) + "."
	if module == nil {
		cause := cfg.NameOf(config.SASLEnabledMechanisms.Key) + " has GSSAPI"
		if !config.SASLEnabledMechanisms.IsSet(cfg) {
			cause = config.SASLEnabledMechanisms.Name + " is not set, and its default is GSSAPI"
		}
		return nil, fmt.Errorf("%s (Kerberos), but the listener has no Krb5LoginModule. To use Kerberos, put that module into "+
			"%sgssapi.%s, or into the KafkaServer entry of a JAAS file. Name that file with %s, or with -Djava.security.auth.login.config "+
			"in the variable KAFKA_OPTS. Otherwise enable only %s", cause, listenerPrefix,
			config.SASLJAASConfig.Name, config.SASLJAASFile.Name, "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")
	}
	if module["principal"] == "" {
		return nil, fmt.Errorf("the Krb5LoginModule needs the options keyTab and principal, as in %s",
			`keyTab="/etc/jocko/kafka.keytab" principal="kafka/HOST@REALM"`)
	}
	rulesKey := cfg.NameOf(config.KerberosPrincipalRules.Key)
	if strings.HasPrefix(rulesKey, listenerPrefix+"gssapi.") {
		return nil, fmt.Errorf("%s has no effect in Kafka, so applying it could give users other names than Kafka does: "+
			"remove it, or rename it to %s%s", rulesKey, listenerPrefix, config.KerberosPrincipalRules.Name)
	}
	acceptor, err := kerberos.NewAcceptor(kerberos.AcceptorOptions{
		Principal: module["principal"], Keytab: module["keyTab"], ConfigFile: config.KerberosConfigFile.In(cfg),
		Replays: o.Replays, Now: o.Now, Logger: o.Logger.With("listener", listener),
	})
	if err != nil {
		return nil, fmt.Errorf("GSSAPI: %w", err)
	}
	rules, err := mapping.ParseKerberosRules(config.KerberosPrincipalRules.In(cfg), acceptor.DefaultRealm())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", rulesKey, err)
	}
	// As in Kafka, the principal's keys alone decide which tickets the listener accepts.
	serviceName := cmp.Or(config.KerberosServiceName.In(cfg), module["serviceName"])
	if service := acceptor.Service(); serviceName != "" && serviceName != service.Components[0] {
		o.Logger.Warn("GSSAPI service name differs from the broker's principal; clients must use the principal's name",
			"listener", listener, "service_name", serviceName, "principal", service.String())
	}
	return &kerberosService{acceptor, rules}, nil
}

// gssapiExchange is one login with Kerberos.
type gssapiExchange struct {
	login *kerberos.ServerLogin
	rules mapping.KerberosRules
}

// Next implements Exchange. As in Kafka, the session outlasts the ticket, and only connections.max.reauth.ms limits it.
func (e gssapiExchange) Next(_ context.Context, _ Credentials, message []byte) Step {
	challenge, isComplete, err := e.login.Next(message)
	if err != nil {
		return e.rejectLogin(err)
	}
	if !isComplete {
		return Step{Challenge: challenge}
	}
	client := e.login.Client()
	user, err := e.rules.Apply(client.Components, client.Realm)
	if err != nil {
		return reject(client.String(), config.KerberosPrincipalRules.Name+": "+err.Error(),
			fmt.Sprintf("Authentication failed: the broker's %s give no user name for %s", config.KerberosPrincipalRules.Name, client))
	}
	return Step{Identity: &Identity{Principal: userPrincipal(user), KerberosPrincipal: client.String(), DenyIgnoresCase: true}}
}

// rejectLogin ends a login. The client's error repeats the service in its ticket, because each broker has its own keytab, and clients
// rarely report which broker has rejected them.
func (e gssapiExchange) rejectLogin(err error) Step {
	var user, message string
	if client := e.login.Client(); client != nil {
		user = client.String()
	}
	if service := e.login.Service(); service != nil {
		message = fmt.Sprintf("Authentication failed: the broker rejected the Kerberos ticket for %.256q, and has logged the reason", service)
	}
	return reject(user, err.Error(), message)
}
