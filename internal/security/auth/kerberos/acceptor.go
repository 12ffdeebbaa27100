package kerberos

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"
)

// AcceptorOptions configures an Acceptor. Only Keytab and ConfigFile are optional.
type AcceptorOptions struct {
	Principal  string // the broker's own principal; without a realm, it is in the default realm
	Keytab     string // path of the file with the principal's keys; "" selects default_keytab_name of krb5.conf
	ConfigFile string // path of krb5.conf; "" selects KRB5_CONFIG or DefaultConfigFile
	Replays    *ReplayCache
	Now        func() time.Time
	Logger     *slog.Logger
}

// Acceptor verifies the tickets for one service principal. It is safe for concurrent use.
type Acceptor struct {
	options AcceptorOptions
	config  *krb5Config
	service Principal

	mu          sync.Mutex
	keys        *keytab.Keytab // from the last successful read of the keytab; replaced, but never modified
	keytabError error          // of the last read
}

// keytabCheckInterval is how often Run reads the keytab. Each login reads the keytab too.
const keytabCheckInterval = 10 * time.Second

// NewAcceptor reads krb5.conf and the keytab. It fails if either is unreadable, or if the keytab has no usable key for the principal.
func NewAcceptor(options AcceptorOptions) (_ *Acceptor, err error) {
	a := &Acceptor{options: options}
	if a.config, err = loadConfig(options.ConfigFile); err != nil {
		return nil, err
	}
	if a.service, err = parsePrincipal(options.Principal, a.config.defaultRealm); err != nil {
		return nil, err
	}
	if a.options.Keytab, err = a.config.findKeytab(options.Keytab); err != nil {
		return nil, err
	}
	if a.keys, err = readKeytab(a.options.Keytab, a.service, a.config); err != nil {
		return nil, err
	}
	a.logKeys(a.keys)
	return a, nil
}

// Service returns the principal whose keys decide which tickets the Acceptor accepts.
func (a *Acceptor) Service() Principal { return a.service }

// DefaultRealm returns the default_realm of krb5.conf or, without that setting, the realm of the service.
func (a *Acceptor) DefaultRealm() string { return cmp.Or(a.config.defaultRealm, a.service.Realm) }

// KeytabError returns why the last read of the keytab failed, or nil. The previous keys remain in use meanwhile.
func (a *Acceptor) KeytabError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.keytabError
}

// Run keeps KeytabError current while no client logs in. It returns when ctx is done.
func (a *Acceptor) Run(ctx context.Context) {
	ticker := time.NewTicker(keytabCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			a.reloadKeys()
		}
	}
}

// reloadKeys reads the keytab, and returns its keys or, if it is unusable, the previous keys. A login cannot wait for a periodic
// read, because a KDC issues tickets for a new key from the moment at which it writes the key to the keytab.
func (a *Acceptor) reloadKeys() *keytab.Keytab {
	keys, err := readKeytab(a.options.Keytab, a.service, a.config)
	a.mu.Lock()
	defer a.mu.Unlock()
	wasUsable := a.keytabError == nil
	a.keytabError = err
	if err != nil {
		if wasUsable {
			a.options.Logger.Warn("GSSAPI keytab is unusable; the previous keys remain in use", "error", err)
		}
		return a.keys
	}
	if !wasUsable || !slices.Equal(listKeyVersions(keys), listKeyVersions(a.keys)) {
		a.logKeys(keys)
	}
	a.keys = keys
	return keys
}

func (a *Acceptor) logKeys(keys *keytab.Keytab) {
	a.options.Logger.Info("GSSAPI keytab loaded", "path", a.options.Keytab, "principal", a.service.String(),
		"key_versions", fmt.Sprint(listKeyVersions(keys)), "default_realm", a.DefaultRealm())
}
