// Package sasl implements the server side of the PLAIN, SCRAM, OAUTHBEARER and GSSAPI mechanisms, and parses Kafka's
// JAAS configs. It knows nothing about connections or requests: package broker carries the messages.
//
// The main type is Server. Invariants:
//
//   - A client can only become the principal whose credential it proved: an authorization ID must name that principal, or
//     is ignored under GSSAPI.
//   - Responses do not reveal whether a user or token exists.
//   - An Error never contains a password, proof or token.
//   - The work for one message is bounded. Key derivation and JWKS downloads are cached, and run one at a time.
package sasl

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/kerberos"
)

// The names of the supported mechanisms.
const (
	Plain       = "PLAIN"
	SCRAMSHA256 = "SCRAM-SHA-256"
	SCRAMSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI" // Kerberos
)

// Credentials is the cluster metadata that SCRAM reads. *metadata.Image implements it.
type Credentials interface {
	ClusterID() string
	SCRAMCredential(user string, mechanism int8) *protocol.UserScramCredentialRecord
	SCRAMCredentials() iter.Seq[*protocol.UserScramCredentialRecord]
	DelegationToken(id string) *protocol.DelegationTokenRecord
}

// Identity is the result of a successful exchange.
type Identity struct {
	Principal auth.Principal
	Groups    []string  // names of the principal's groups, sorted; must not be modified
	TokenID   string    // the delegation token that the client used, or ""
	Expires   time.Time // when the credential expires; zero if it does not

	KerberosPrincipal string // the name from which the mapping rules derived Principal, or ""
	// DenyIgnoresCase is set if the client may have chosen the letter case of its name. See acl.Subject.WithDenyIgnoringCase.
	DenyIgnoresCase bool

	Credential Credential // the session must end when it is revoked
}

// Error is a failed authentication.
type Error struct {
	User    string // the unverified name that the client sent, or ""
	Reason  string // for the audit log only: it may reveal whether the user exists
	Message string // for the client; "" stands for Kafka's generic message
}

func (e *Error) Error() string { return e.Reason }

// Step is the outcome of one client message. If Identity and Err are both nil, the exchange continues.
type Step struct {
	// Challenge is the message for the client. Together with Err it describes the error, and the client acknowledges
	// it with one more message (RFC 7628, section 3.2.2).
	Challenge []byte
	Identity  *Identity
	Err       *Error
}

// Exchange is one authentication attempt. It must not be used after a Step with an Identity or an Err.
type Exchange interface {
	// Next processes a client message, which it does not retain. It may block until ctx is done.
	Next(ctx context.Context, creds Credentials, message []byte) Step
}

// Options holds a Server's dependencies.
type Options struct {
	Tokens    *Tokens               // nil if delegation tokens are disabled
	Passwords *Passwords            // shared by all listeners
	Replays   *kerberos.ReplayCache // shared by all listeners
	Now       func() time.Time
	Dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	ReadFile  func(path string) ([]byte, error)
	Logger    *slog.Logger
}

// Mechanism is a mechanism that is enabled on a listener.
type Mechanism struct {
	Name string
	// MaxSession is connections.max.reauth.ms. If it is not positive, sessions last as long as their credential.
	MaxSession time.Duration
	// NewExchange begins an authentication attempt of a client. peer is the zero value if its address is unknown.
	NewExchange func(peer netip.Addr) Exchange
}

// Server holds the mechanisms of one listener. It is safe for concurrent use.
type Server struct {
	mechanisms []*Mechanism
	keys       *keySet          // nil without OAUTHBEARER
	kerberos   *kerberosService // nil without GSSAPI

	// The remaining fields are for HTTP clients.
	users  plainUsers    // of PLAIN and SCRAM
	jwt    *jwtValidator // nil without OAUTHBEARER
	tokens *Tokens       // nil without SCRAM or delegation tokens
	now    func() time.Time
}

// KeysError returns why the last download of the OAuth provider's keys failed, or nil. Tokens signed with a new key are
// rejected meanwhile. The text may contain the credentials in the URL.
func (s *Server) KeysError() error {
	if s.keys == nil || s.keys.failure.Load() == nil {
		return nil
	}
	return *s.keys.failure.Load()
}

// KeytabError returns why the last read of the Kerberos keytab failed, or nil. The previous keys remain in use meanwhile.
func (s *Server) KeytabError() error {
	if s.kerberos == nil {
		return nil
	}
	return s.kerberos.acceptor.KeytabError()
}

// NewServer validates the SASL configuration of a listener, downloads the JWKS for OAUTHBEARER, and reads the keytab for GSSAPI. An
// error names the config key or the file. The caller must call Run.
func NewServer(ctx context.Context, broker config.Lookup, listener string, o Options) (*Server, error) {
	cfg := config.ForListener(broker, listener)
	key, names := cfg.NameOf(config.SASLEnabledMechanisms.Key), config.SASLEnabledMechanisms.In(cfg)
	const supported = "one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI"
	if len(names) == 0 {
		return nil, fmt.Errorf("%s is empty: set it to %s", key, supported)
	}
	fileModules, err := loadJAASFile(cfg, listener, o.ReadFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.NameOf(config.SASLJAASFile.Key), err)
	}
	s := &Server{users: plainUsers{passwords: o.Passwords}, now: o.Now}
	for _, name := range names {
		if _, ok := javaClasses[name]; !ok {
			return nil, fmt.Errorf("%s: unknown mechanism %q: use %s", key, name, supported)
		}
		mechanismConfig := config.ForMechanism(broker, listener, name)
		options, err := loadModuleOptions(mechanismConfig, name, fileModules)
		if err != nil {
			return nil, err
		}
		if err := s.addMechanism(ctx, mechanismConfig, listener, name, options, o); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *Server) addMechanism(ctx context.Context, cfg config.Scoped, listener, name string, options map[string]string,
	o Options,
) error {
	m := &Mechanism{Name: name, MaxSession: config.ConnectionsMaxReauthMs.In(cfg)}
	switch name {
	case Plain:
		users, err := newPlainUsers(cfg, options, o.Passwords)
		if err != nil {
			return fmt.Errorf("listener.name.%s.plain.%s: %w", strings.ToLower(listener), config.SASLJAASConfig.Name, err)
		}
		m.NewExchange = func(peer netip.Addr) Exchange { return plainExchange{users, peer} }
		s.users.digests = users.digests
		s.users.addSCRAMTypes(users.scramTypes...)
	case OAuthBearer:
		v, err := newJWTValidator(ctx, cfg, options, o)
		if err != nil {
			return err
		}
		s.keys, m.NewExchange = v.keys, func(netip.Addr) Exchange { return v }
		s.jwt = v
	case GSSAPI:
		service, err := newKerberosService(cfg, listener, options, o)
		if err != nil {
			return err
		}
		m.NewExchange = func(netip.Addr) Exchange { return gssapiExchange{service.acceptor.NewLogin(), service.rules} }
		s.kerberos = service
	default:
		hash := SCRAMType(name)
		m.NewExchange = func(netip.Addr) Exchange { return &scramExchange{mechanism: hash, tokens: o.Tokens, now: o.Now} }
		s.users.addSCRAMTypes(hash)
		s.tokens = o.Tokens
	}
	s.mechanisms = append(s.mechanisms, m)
	return nil
}

const kafkaSecurity = "org.apache.kafka.common.security."

// javaClasses holds, for each mechanism, the Kafka classes whose behavior is built in.
var javaClasses = map[string]struct {
	module   string
	handlers []string
}{
	Plain:       {PlainLoginModule, []string{kafkaSecurity + "plain.internals.PlainServerCallbackHandler"}},
	SCRAMSHA256: {SCRAMLoginModule, []string{kafkaSecurity + "scram.internals.ScramServerCallbackHandler"}},
	SCRAMSHA512: {SCRAMLoginModule, []string{kafkaSecurity + "scram.internals.ScramServerCallbackHandler"}},
	GSSAPI:      {Krb5LoginModule, []string{kafkaSecurity + "authenticator.SaslServerCallbackHandler"}},
	OAuthBearer: {OAuthBearerLoginModule, []string{
		kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler",
		kafkaSecurity + "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
	}},
}

// loadModuleOptions returns the options of a mechanism's login module, which is optional. It rejects classes whose
// behavior is not built in, because they may apply stricter rules. As in Kafka, only a sasl.jaas.config with the mechanism's
// prefix overrides the JAAS file.
func loadModuleOptions(cfg config.Scoped, mechanism string, fileModules moduleOptions) (map[string]string, error) {
	classes := javaClasses[mechanism]
	if h := config.SASLServerCallbackHandlerClass.In(cfg); h != "" && !slices.Contains(classes.handlers, h) {
		return nil, fmt.Errorf("%s: Java classes cannot be loaded: for %s, remove the key or set it to %s",
			cfg.NameOf(config.SASLServerCallbackHandlerClass.Key), mechanism, classes.handlers[0])
	}
	text, key := config.SASLJAASConfig.In(cfg), cfg.NameOf(config.SASLJAASConfig.Key)
	hasPrefix := strings.Contains(key, "."+strings.ToLower(mechanism)+".sasl.")
	if options := fileModules[classes.module]; text == "" || options != nil && !hasPrefix {
		return options, nil
	}
	j, err := ParseJAAS(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if j.Module == classes.module {
		return j.Options, nil
	}
	for _, other := range javaClasses {
		if j.Module == other.module && !hasPrefix {
			return nil, nil // a key without a mechanism prefix applies only to the mechanism of its module
		}
	}
	return nil, fmt.Errorf("%s: the login module for %s must be %s", key, mechanism, classes.module)
}

// moduleOptions holds the options of login modules, by class name.
type moduleOptions map[string]map[string]string

// loadJAASFile returns a listener's login modules from sasl.jaas.file, or nil if that is not set. It rejects a module
// that is not built in, because ignoring it would change who can authenticate.
func loadJAASFile(cfg config.Scoped, listener string, readFile func(string) ([]byte, error)) (moduleOptions, error) {
	path := config.SASLJAASFile.In(cfg)
	if path == "" {
		return nil, nil
	}
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	entries, err := ParseJAASFile(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	// As in Kafka, an entry with the listener's name takes precedence (KIP-103).
	modules, ok := entries[strings.ToLower(listener)+".KafkaServer"]
	if !ok {
		modules = entries["KafkaServer"]
	}
	all := make(moduleOptions)
	for _, j := range slices.Backward(modules) { // as in Kafka, the first module that has an option defines it
		if !slices.Contains([]string{PlainLoginModule, SCRAMLoginModule, OAuthBearerLoginModule, Krb5LoginModule}, j.Module) {
			return nil, fmt.Errorf("%s: login module %s is not supported", path, j.Module)
		}
		if all[j.Module] == nil {
			all[j.Module] = make(map[string]string)
		}
		for name, value := range j.Options {
			// Java would substitute a system property. The literal text must not become a password.
			if strings.Contains(value, "${") && name != "username" && name != "password" {
				return nil, fmt.Errorf("%s: option %s refers to a Java system property: move the entry to %s, "+
					"where config providers apply", path, name, config.SASLJAASConfig.Name)
			}
			all[j.Module][name] = value
		}
	}
	return all, nil
}

// Mechanism returns the enabled mechanism with the given name, or nil.
func (s *Server) Mechanism(name string) *Mechanism {
	if i := slices.IndexFunc(s.mechanisms, func(m *Mechanism) bool { return m.Name == name }); i >= 0 {
		return s.mechanisms[i]
	}
	return nil
}

// Names returns the names of the enabled mechanisms.
func (s *Server) Names() []string {
	names := make([]string, len(s.mechanisms))
	for i, m := range s.mechanisms {
		names[i] = m.Name
	}
	return names
}

// Run refreshes the JWKS and checks the keytab, if the listener has them, until ctx is done. It returns nil.
func (s *Server) Run(ctx context.Context) error {
	var running sync.WaitGroup
	if s.keys != nil {
		running.Go(func() { s.keys.run(ctx) })
	}
	if s.kerberos != nil {
		running.Go(func() { s.kerberos.acceptor.Run(ctx) })
	}
	running.Wait()
	return nil
}

func reject(user, reason, message string) Step {
	return Step{Err: &Error{User: user, Reason: reason, Message: message}}
}

// rejectAuthorizationID rejects a client that requests to act as another user.
func rejectAuthorizationID(user string) Step {
	return reject(user, "authorization ID differs from the user name",
		"Authentication failed: Client requested an authorization id that is different from username")
}

func userPrincipal(name string) auth.Principal { return auth.Principal{Type: "User", Name: name} }
