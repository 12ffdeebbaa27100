package clientconfig

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// A Login is a SASL mechanism that remembers its credential, and what brokers made of it. It is safe for concurrent use. Authenticate fails
// with a *renewal.Error if an outside service has not supplied a credential.
type Login interface {
	kgosasl.Mechanism
	// NoteOutcome takes the result of an attempt to connect and log in to the broker at host:port.
	NoteOutcome(addr string, err error)
	// Renew is like renewal.Cache.Renew.
	Renew() *renewal.Error
}

// Logins has one Login for each identity that a node or a command uses. The zero value is empty. It is safe for concurrent use.
type Logins struct {
	// Dial opens the connections to token endpoints. If it is nil, they use the operating system's network.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	mu         sync.Mutex
	bySettings map[string]Login
}

// maxLogins bounds Logins, to which each change of a secret adds an entry. Clients keep a Login that has been evicted.
const maxLogins = 256

// describeIdentity returns a text that is equal for properties with the same SASL settings.
func describeIdentity(p config.Map) string {
	settings := maps.Clone(p)
	maps.DeleteFunc(settings, func(name, _ string) bool { return !strings.HasPrefix(name, "sasl.") })
	return string(config.FormatProperties(settings))
}

// find returns the Login for the SASL settings of p. A new one waits for a token endpoint for up to tokenWait.
func (l *Logins) find(p config.Map, tokenWait time.Duration, warn certs.Warn) (Login, error) {
	identity := describeIdentity(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	if login := l.bySettings[identity]; login != nil {
		return login, nil
	}
	login, err := l.newLogin(p, tokenWait, warn)
	if err != nil {
		return nil, err
	}
	if l.bySettings == nil || len(l.bySettings) == maxLogins {
		l.bySettings = make(map[string]Login)
	}
	l.bySettings[identity] = login
	return login, nil
}

// Forget makes the next client for the properties start with a new Login, which does not wait because of earlier failures.
func (l *Logins) Forget(p config.Map) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.bySettings, describeIdentity(p))
}

// MechanismName returns the SASL mechanism that client properties select, in upper case. It does not validate it.
func MechanismName(p config.Map) string {
	name := strings.ToUpper(strings.TrimSpace(p[SASLMechanism]))
	if name == "" && impliesKerberos(p) {
		return sasl.GSSAPI
	}
	return cmp.Or(name, DefaultMechanism)
}

func (l *Logins) newLogin(p config.Map, tokenWait time.Duration, warn certs.Warn) (Login, error) {
	var jaas sasl.JAAS
	if text := p[SASLJAASConfig]; text != "" {
		var err error
		if jaas, err = sasl.ParseJAAS(text); err != nil {
			return nil, fmt.Errorf("%s: %w", SASLJAASConfig, err)
		}
	}
	name := MechanismName(p)
	switch name {
	case sasl.OAuthBearer:
		return l.newOAuthLogin(p, jaas.Options, tokenWait, warn)
	case sasl.GSSAPI:
		return newKerberosLogin(p, jaas)
	}
	token := strings.EqualFold(jaas.Options["tokenauth"], "true")
	mechanism, err := NewPasswordMechanism(name, jaas.Options["username"], jaas.Options["password"], token)
	if err != nil {
		return nil, err
	}
	return &passwordLogin{Mechanism: mechanism, rejections: make(map[string]PasswordError)}, nil
}

// useLogin returns the options with which a client uses a Login, and reports the outcomes to it.
func useLogin(login Login) []kgo.Opt {
	return []kgo.Opt{kgo.SASL(login), kgo.WithHooks(outcomeHook{login})}
}

type outcomeHook struct{ login Login }

// OnBrokerConnect implements kgo.HookBrokerConnect, whose error includes that of the login.
func (h outcomeHook) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	h.login.NoteOutcome(net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err)
}

// FindLogin returns the Login of a client whose options come from a Logins, or nil if the client has none.
func FindLogin(client *kgo.Client) Login {
	for _, mechanism := range client.OptValue(kgo.SASL).([]kgosasl.Mechanism) {
		if login, ok := mechanism.(Login); ok {
			return login
		}
	}
	return nil
}
