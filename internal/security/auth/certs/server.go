package certs

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/mapping"
)

// ticketKeyLifetime is how long a key encrypts session tickets. Replacing it keeps forward secrecy.
const ticketKeyLifetime = 24 * time.Hour

// ServerOptions configures a Server.
type ServerOptions struct {
	// Listener is the name that selects the listener.name.<name>.ssl.* configs.
	Listener string
	// PrefixedClientAuth makes ssl.client.auth apply only with the listener's prefix, as on SASL_SSL listeners
	// (KIP-684).
	PrefixedClientAuth bool
	// DeferClientAuth completes handshakes without a client certificate even if one is required. The caller must
	// enforce RequiresClientCertificate.
	DeferClientAuth bool
	// ResolveSecret, if not nil, returns the password, key or certificates that the value of a config stands for. It is
	// called for every load. name includes any listener prefix.
	ResolveSecret func(name, value string) (string, error)
	Log           *slog.Logger
}

// Server is the TLS configuration of a listener. It is safe for concurrent use. A reload affects only new connections.
type Server struct {
	opt     ServerOptions
	current atomic.Pointer[serverState]
	failing atomic.Bool // a reload error has been logged, and no reload has succeeded since

	mu        sync.Mutex // serializes reloads and guards the fields below
	lastError string     // of the previous reload
	logged    string     // the last error that was logged
	ticketsAt time.Time  // when the session ticket key was generated
}

// serverState is the result of one successful load.
type serverState struct {
	digest   [sha256.Size]byte
	config   *tls.Config
	rules    mapping.CertificateRules
	required bool // ssl.client.auth=required
	warnings []string
	notes    []string // about entries of the stores
	leaves   []*x509.Certificate
	known    []*x509.Certificate // of the keystore and the truststore
	expiry   Expiry
}

// Expiry holds the times at which a listener's certificates expire.
type Expiry struct {
	// Keystore is when the first certificate of the listener's own chain expires.
	Keystore time.Time
	// Truststore is when the last trusted certificate expires. It is zero if client certificates are not verified.
	Truststore time.Time
}

// NewServer loads the listener's configuration from the broker's configs. It fails like Load.
func NewServer(opt ServerOptions, broker config.Lookup) (*Server, error) {
	s := &Server{opt: opt}
	if err := s.Load(broker); err != nil {
		return nil, err
	}
	return s, nil
}

// TLSConfig returns a configuration whose handshakes use the most recently loaded state. After a handshake, any
// PeerCertificates have been verified, although VerifiedChains is empty.
func (s *Server) TLSConfig() *tls.Config {
	return &tls.Config{
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current.Load().config, nil },
	}
}

// PrincipalName applies ssl.principal.mapping.rules to a client certificate. It fails if no rule matches.
func (s *Server) PrincipalName(c *x509.Certificate) (string, error) {
	name, err := DistinguishedName(c.RawSubject)
	if err != nil {
		return "", err
	}
	return s.current.Load().rules.Apply(name)
}

// RequiresClientCertificate reports whether ssl.client.auth is required.
func (s *Server) RequiresClientCertificate() bool {
	return s.current.Load().required
}

// Expiry returns the expiry of the certificates in use.
func (s *Server) Expiry() Expiry { return s.current.Load().expiry }

// ReloadFailing reports whether the configs or files are invalid, so that an earlier state is still in use.
func (s *Server) ReloadFailing() bool { return s.failing.Load() }

// Load reads the files that the broker's configs name and uses them if they or the configs changed.
//
// It fails if a config is invalid, if a keystore or truststore cannot be read, decrypted or parsed, if there is no
// certificate, or if client authentication has no truststore. It also fails rather than replace a valid certificate
// with one that is expired or not yet valid. After an error the previous state remains in use.
func (s *Server) Load(broker config.Lookup) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loadLocked(broker)
}

// Reload is Load for periodic polling. It logs an error once, and only when two consecutive calls fail with the same error, because
// a certificate and its key are often replaced one after the other.
func (s *Server) Reload(broker config.Lookup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.loadLocked(broker)
	if err == nil {
		s.lastError, s.logged = "", ""
		s.failing.Store(false)
		return
	}
	text := err.Error()
	if text == s.lastError && text != s.logged {
		s.opt.Log.Error("failed to reload TLS configuration; keeping the previous one", "listener", s.opt.Listener,
			"error", err)
		s.logged = text
		s.failing.Store(true)
	}
	s.lastError = text
}

func (s *Server) loadLocked(broker config.Lookup) error {
	previous := s.current.Load()
	if previous != nil && time.Since(s.ticketsAt) > ticketKeyLifetime {
		s.setTicketKeyLocked(previous.config)
	}
	next, err := s.build(broker, previous)
	if err != nil || next == previous {
		return err
	}
	// A new ticket key forces full handshakes, so no session outlives the truststore that admitted it.
	s.setTicketKeyLocked(next.config)
	s.current.Store(next)

	log, leaf := s.opt.Log.With("listener", s.opt.Listener), next.leaves[0]
	log.Info("loaded TLS certificate", "subject", subjectOf(leaf), "expires", next.expiry.Keystore)
	for _, warning := range next.warnings {
		log.Warn("TLS setting partly ignored", "reason", warning)
	}
	LogTo(log).report(next.notes)
	if err := next.checkValidity(); err != nil {
		log.Warn("TLS certificate is expired or not yet valid; clients will reject it", "error", err)
	}
	return nil
}

func (s *Server) setTicketKeyLocked(c *tls.Config) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	c.SetSessionTicketKeys([][32]byte{key})
	s.ticketsAt = time.Now()
}

// Check validates a dynamic config change (KIP-226) without applying it. It reads the files named in the new configuration, so the
// caller must have authorized the request. A change that leaves this listener's configs as they are always passes.
//
// It fails like Load, or if the certificate would change its distinguished name or lose a subject alternative name,
// unless the configs allow that.
func (s *Server) Check(before, after config.Lookup) error {
	if !s.affectedBy(before, after) {
		return nil
	}
	current := s.current.Load()
	next, err := s.build(after, current)
	if err != nil {
		return err
	}
	old, replacement := current.leaves[0], next.leaves[0]
	cfg := config.ForListener(after, s.opt.Listener)
	if from, to := subjectOf(old), subjectOf(replacement); from != to && !config.SSLAllowDNChanges.In(cfg) {
		return fmt.Errorf("the certificate's distinguished name would change from %q to %q, but %s is false", from, to,
			config.SSLAllowDNChanges.Name)
	}
	for _, name := range alternativeNames(old) {
		if !slices.Contains(alternativeNames(replacement), name) && !config.SSLAllowSANChanges.In(cfg) {
			return fmt.Errorf("the new certificate lacks the subject alternative name %q, but %s is false", name,
				config.SSLAllowSANChanges.Name)
		}
	}
	return nil
}

func (s *Server) affectedBy(before, after config.Lookup) bool {
	from, to := config.ForListener(before, s.opt.Listener), config.ForListener(after, s.opt.Listener)
	for k := range config.Brokers.All() {
		if !strings.HasPrefix(k.Name, "ssl.") {
			continue
		}
		old, _ := from.Lookup(k)
		if value, _ := to.Lookup(k); value != old || from.NameOf(k) != to.NameOf(k) {
			return true
		}
	}
	return false
}

// build returns the state for the broker's configs, which is previous if nothing changed. previous may be nil.
func (s *Server) build(broker config.Lookup, previous *serverState) (*serverState, error) {
	cfg, err := s.resolveSecrets(config.ForListener(broker, s.opt.Listener))
	if err != nil {
		return nil, err
	}
	src, err := readSource(cfg)
	if err != nil {
		return nil, err
	}
	next := &serverState{digest: src.digest()}
	if previous != nil && previous.digest == next.digest {
		return previous, nil
	}
	if next.config, next.warnings, err = src.baseConfig(); err != nil {
		return nil, err
	}
	if next.rules, err = mapping.ParseCertificateRules(config.SSLPrincipalMappingRules.In(src.cfg)); err != nil {
		return nil, fmt.Errorf("%s: %w", src.name(config.SSLPrincipalMappingRules.Key), err)
	}
	if err := s.loadKeystore(src, next); err != nil {
		return nil, err
	}
	if err := s.loadTruststore(src, next); err != nil {
		return nil, err
	}
	next.notes = src.notes
	if err := next.checkValidity(); err != nil && previous != nil && previous.checkValidity() == nil {
		return nil, fmt.Errorf("%s: %w", src.origin(config.SSLKeystoreLocation, config.SSLKeystoreCertificateChain), err)
	}
	return next, nil
}

// resolvedConfig is a listener's configuration with its secrets resolved.
type resolvedConfig struct {
	config.Scoped
	secrets config.Map // by name without a prefix
}

// Lookup implements config.Lookup.
func (c resolvedConfig) Lookup(k *config.Key) (string, bool) {
	if secret, ok := c.secrets[k.Name]; ok {
		return secret, true
	}
	return c.Scoped.Lookup(k)
}

func (s *Server) resolveSecrets(cfg config.Scoped) (config.Lookup, error) {
	if s.opt.ResolveSecret == nil {
		return cfg, nil
	}
	secrets := make(config.Map)
	for k := range config.Brokers.All() {
		if !k.Sensitive() || !strings.HasPrefix(k.Name, "ssl.") || !k.IsSet(cfg) {
			continue
		}
		value, _ := cfg.Lookup(k)
		secret, err := s.opt.ResolveSecret(cfg.NameOf(k), value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", cfg.NameOf(k), err)
		}
		secrets[k.Name] = secret
	}
	return resolvedConfig{cfg, secrets}, nil
}

func (s *Server) loadKeystore(src *source, state *serverState) error {
	pairs, err := src.keyPairs(x509.ExtKeyUsageServerAuth)
	if err != nil {
		return err
	}
	if len(pairs) == 0 {
		return fmt.Errorf("listener %s uses TLS but has no certificate: set %s, or %s and %s", s.opt.Listener,
			config.SSLKeystoreLocation.Name, config.SSLKeystoreCertificateChain.Name, config.SSLKeystoreKey.Name)
	}
	state.config.Certificates = pairs
	for _, pair := range pairs {
		state.leaves = append(state.leaves, pair.Leaf)
		for _, der := range pair.Certificate {
			c, err := parseCertificate(der)
			if err != nil {
				return err
			}
			state.known = append(state.known, c)
			if state.expiry.Keystore.IsZero() || c.NotAfter.Before(state.expiry.Keystore) {
				state.expiry.Keystore = c.NotAfter
			}
		}
	}
	return nil
}

func (s *Server) loadTruststore(src *source, state *serverState) error {
	trusted, err := src.trusted()
	if err != nil {
		return err
	}
	state.known = append(state.known, trusted...)
	mode, key := config.SSLClientAuth.In(src.cfg), src.name(config.SSLClientAuth.Key)
	switch {
	case mode == "none" || s.opt.PrefixedClientAuth && key == config.SSLClientAuth.Name:
		return nil
	case len(trusted) == 0: // Java would trust every public CA
		return fmt.Errorf("%s is %s, but there is no truststore: set %s or %s", key, mode,
			config.SSLTruststoreLocation.Name, config.SSLTruststoreCertificates.Name)
	case mode == "requested" || s.opt.DeferClientAuth:
		state.config.ClientAuth = tls.RequestClientCert
	default:
		state.config.ClientAuth = tls.RequireAnyClientCert
	}
	state.config.VerifyConnection = newVerifier(trusted).verifyClient
	state.config.ClientCAs = newPool(trusted) // only for the names that clients select a certificate by
	state.required = mode == "required"
	state.expiry.Truststore = slices.MaxFunc(trusted, func(a, b *x509.Certificate) int {
		return a.NotAfter.Compare(b.NotAfter)
	}).NotAfter
	return nil
}

// checkValidity returns an error if one of the listener's certificates is expired or not yet valid.
func (state *serverState) checkValidity() error {
	for _, c := range state.leaves {
		if err := checkDates(c); err != nil {
			return err
		}
	}
	return nil
}

func subjectOf(c *x509.Certificate) string {
	name, _ := DistinguishedName(c.RawSubject) // package x509 has parsed it
	return name
}

func alternativeNames(c *x509.Certificate) []string {
	names := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}
