package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	sessionLifetime = 12 * time.Hour // from the login; requests do not extend it
	maxSessions     = 256
	maxUserSessions = 16 // so that one user's logins do not evict everyone else
	// clientIdleTimeout is how long a session's connections stay open without a request.
	clientIdleTimeout = 30 * time.Second
	// verifyInterval is how often a session that is in use logs in again. Brokers keep a connection open when
	// its password changes.
	verifyInterval = 30 * time.Second
)

// session holds one user's credentials and, while they are in use, a client.
type session struct {
	opt       *Options
	user      string            // empty without login, and for a pasted token
	owner     string            // the principal, whose sessions share limits; see identify
	mechanism kgosasl.Mechanism // nil without login
	tokens    *tokenSource      // nil without single sign-on
	isRevoked func() bool       // from Options.WatchUser, or nil
	started   time.Time
	seeds     seedUpdater
	all       *sessions   // that it was added to; nil without login
	expiry    *time.Timer // guarded by sessions.mu

	decoder     *schemaregistry.Decoder // see Console.decoderFor
	decoderOnce sync.Once

	mu     sync.Mutex    // guards the fields below; never held while connecting or closing
	adm    client.Client // zero if closed
	calls  int           // that use adm
	idle   *time.Timer   // closes adm after clientIdleTimeout; nil before the first release
	closed bool          // the session has ended, so the last call closes adm

	verified  time.Time // when the latest check of the credentials began
	rejection error     // set once the cluster has rejected the credentials

	background     context.Context // see backgroundLocked
	stopBackground context.CancelFunc
}

// backgroundLocked returns the context of the work that no call waits for. It ends when the session is closed.
func (s *session) backgroundLocked() context.Context {
	if s.background == nil {
		s.background, s.stopBackground = context.WithCancel(context.Background())
	}
	if s.closed {
		s.stopBackground()
	}
	return s.background
}

// connect returns a new client with the session's credentials. The caller must close it.
func (s *session) connect(ctx context.Context, extra ...kgo.Opt) (client.Client, error) {
	opts := slices.Concat(s.opt.Client, extra)
	if s.mechanism != nil {
		opts = append(opts, kgo.SASL(s.mechanism))
	}
	return client.Open(ctx, client.Options{
		Seeds: s.opt.Seeds(), Timeout: brokerTimeout, Name: protocol.ConsoleClientID, Version: client.KafkaRelease,
	}, opts...)
}

// acquire returns the session's client, connecting if necessary. Unless it fails, the caller must call release.
func (s *session) acquire(ctx context.Context) (client.Client, error) {
	if err := s.checkCredentials(); err != nil {
		return client.Client{}, err
	}
	if adm, ok := s.retainClient(client.Client{}); ok {
		if s.seeds.isDue() {
			s.retainClient(adm) // for the refresh, which may outlast this call
			s.mu.Lock()
			background := s.backgroundLocked()
			s.mu.Unlock()
			go func() {
				defer s.release()
				s.seeds.refresh(background, adm, s.opt.Seeds)
			}()
		}
		return adm, nil
	}
	opened, err := s.connect(ctx)
	if err != nil {
		return opened, err
	}
	adm, _ := s.retainClient(opened)
	if adm != opened { // a concurrent call connected first
		opened.Close()
	}
	return adm, nil
}

// checkCredentials returns an error if the cluster has rejected the credentials, and starts their next check if it is due.
// The check runs in the background, so that a broker that hangs delays no call.
func (s *session) checkCredentials() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.adm.Wire == nil: // the caller is about to log in
		s.verified = time.Now()
	case s.mechanism != nil && !s.closed && time.Since(s.verified) >= verifyInterval:
		s.verified = time.Now()
		go s.verify(s.backgroundLocked())
	}
	return s.rejection
}

// verify logs in on a new connection, and records a rejection. It takes at most brokerTimeout.
func (s *session) verify(ctx context.Context) {
	adm, err := s.connect(ctx)
	if err == nil {
		adm.Close()
	} else if errors.Is(err, kerr.SaslAuthenticationFailed) {
		s.reject(err)
	}
}

func (s *session) reject(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejection = err
}

// retainClient counts a call if the session has a client or candidate is one, and returns the client to use.
func (s *session) retainClient(candidate client.Client) (client.Client, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.adm.Wire == nil {
		s.adm = candidate
	}
	if s.adm.Wire != nil {
		s.calls++
	}
	return s.adm, s.adm.Wire != nil
}

// release ends a call that acquire or retainClient counted, and restarts the idle timeout.
func (s *session) release() {
	s.mu.Lock()
	s.calls--
	closed := s.closed
	if s.idle == nil {
		s.idle = time.AfterFunc(clientIdleTimeout, s.disconnect)
	}
	s.idle.Reset(clientIdleTimeout)
	s.mu.Unlock()
	if closed {
		s.disconnect()
	}
}

// disconnect closes the client unless a call is using it.
func (s *session) disconnect() {
	s.mu.Lock()
	adm := s.adm
	unused := s.calls == 0 && s.adm.Wire != nil
	if unused {
		s.adm = client.Client{}
		s.idle.Stop()
	}
	s.mu.Unlock()
	if unused {
		adm.Close()
	}
}

// close closes the client as soon as no call uses it.
func (s *session) close() {
	s.mu.Lock()
	s.closed = true
	if s.stopBackground != nil {
		s.stopBackground()
	}
	s.mu.Unlock()
	s.disconnect()
}

// sessionKey is the digest of a cookie's value, so that the time a lookup takes reveals nothing about the value.
type sessionKey [sha256.Size]byte

// sessions holds the sessions of a console. They exist only in memory.
type sessions struct {
	shared *session // used by all requests; nil if login is required

	mu    sync.Mutex
	byKey map[sessionKey]*session
}

func newSessions(opt *Options) *sessions {
	all := &sessions{byKey: make(map[sessionKey]*session)}
	if len(opt.Mechanisms) == 0 {
		all.shared = &session{opt: opt}
	}
	return all
}

// cookieName includes the port, because browsers share a host's cookies among its ports.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "jocko-session" + port
}

// keyOf returns the key of the request's cookie. Without a cookie it returns the zero key, which has no session.
func keyOf(r *http.Request) (key sessionKey) {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		key = sha256.Sum256([]byte(cookie.Value))
	}
	return key
}

// find returns the request's session, or nil if it must log in or lacks the token.
func (all *sessions) find(r *http.Request) *session {
	if all.shared != nil {
		if !hasToken(r, all.shared.opt.Token) {
			return nil
		}
		return all.shared
	}
	key := keyOf(r)
	all.mu.Lock()
	s := all.byKey[key]
	all.mu.Unlock()
	if s != nil && !s.isValid() {
		all.end(key)
		return nil
	}
	return s
}

// isValid reports whether the session may still be used.
func (s *session) isValid() bool {
	// The expiry timer stops while the machine is asleep, so check the wall clock too.
	if time.Since(s.started.Round(0)) >= sessionLifetime {
		return false
	}
	// The session's password would also be accepted for a new user of the same name and password.
	return s.isRevoked == nil || !s.isRevoked()
}

// add registers s and returns the value of its cookie. At a limit, it ends an older session.
func (all *sessions) add(s *session) string {
	value := rand.Text()
	key := sha256.Sum256([]byte(value))
	all.mu.Lock()
	evicted := all.selectEvictedLocked(s.owner)
	all.byKey[key] = s
	s.all = all
	s.expiry = time.AfterFunc(sessionLifetime, func() { all.end(key) })
	all.mu.Unlock()
	all.end(evicted) // the zero key has no session
	return value
}

// selectEvictedLocked returns the session that must end before owner gets another, or the zero key. That is the oldest of
// the owner if it is at its limit or, if the console is, the oldest of the owners that have the most.
func (all *sessions) selectEvictedLocked(owner string) sessionKey {
	counts := map[string]int{owner: 1} // with the new session
	for _, s := range all.byKey {
		counts[s.owner]++
	}
	if counts[owner] <= maxUserSessions && len(all.byKey) < maxSessions {
		return sessionKey{}
	}
	return slices.MinFunc(slices.Collect(maps.Keys(all.byKey)), func(keyA, keyB sessionKey) int {
		a, b := all.byKey[keyA], all.byKey[keyB]
		return cmp.Or(cmp.Compare(counts[b.owner], counts[a.owner]), a.started.Compare(b.started))
	})
}

// rejectPassword fails the further calls of the sessions that logged in with a user's password. all may be nil.
func (all *sessions) rejectPassword(user string) {
	if all == nil {
		return
	}
	all.mu.Lock()
	candidates := slices.Collect(maps.Values(all.byKey))
	all.mu.Unlock()
	for _, s := range candidates {
		if s.user == user && s.tokens == nil {
			s.reject(kerr.SaslAuthenticationFailed)
			s.close()
		}
	}
}

// remove ends the request's session and reports whether it had one.
func (all *sessions) remove(r *http.Request) bool { return all.end(keyOf(r)) }

// end ends a session and reports whether it existed. Its calls in progress still complete. The client is closed without
// all.mu, because that may block.
func (all *sessions) end(key sessionKey) bool {
	all.mu.Lock()
	s := all.byKey[key]
	if s != nil {
		s.expiry.Stop()
		delete(all.byKey, key)
	}
	all.mu.Unlock()
	if s != nil {
		s.close()
	}
	return s != nil
}

func (all *sessions) close() {
	if all.shared != nil {
		all.shared.close()
	}
	all.mu.Lock()
	keys := slices.Collect(maps.Keys(all.byKey))
	all.mu.Unlock()
	for _, key := range keys {
		all.end(key)
	}
}

// sessionState is what the application needs to know before it shows a page.
type sessionState struct {
	Mechanisms    []string `json:"mechanisms"` // empty if there is no login
	SingleSignOn  bool     `json:"single_sign_on"`
	NeedsToken    bool     `json:"needs_token"` // see Options.Token
	Active        bool     `json:"active"`      // the API may be used
	User          string   `json:"user"`
	ReadOnly      bool     `json:"read_only"`
	ReadCommitted bool     `json:"read_committed"` // the default isolation level
	// The remaining fields are set only if Active is.
	Bootstrap string `json:"bootstrap"`
	TLS       bool   `json:"tls"`       // of the connections to the brokers
	Mechanism string `json:"mechanism"` // their SASL mechanism, or empty
	Version   string `json:"version"`
}

// describeSession needs no session, because the application calls it to find out whether to show the login form.
func (c *Console) describeSession(w http.ResponseWriter, r *http.Request) {
	state := sessionState{Mechanisms: c.opt.Mechanisms, SingleSignOn: c.opt.Provider != nil, ReadOnly: c.opt.ReadOnly}
	state.ReadCommitted = !c.opt.ReadUncommitted
	state.NeedsToken = c.opt.Token != ""
	if s := c.sessions.find(r); s != nil {
		state.Active = true
		state.User = s.user
		state.Bootstrap = c.opt.Seeds()[0]
		state.TLS = c.opt.TLS
		state.Mechanism = c.opt.ClientMechanism
		if s.mechanism != nil {
			state.Mechanism = s.mechanism.Name()
		}
		state.Version = c.opt.Version
	}
	writeJSON(w, http.StatusOK, state)
}

// credentials are the body of a login.
type credentials struct {
	Mechanism string `json:"mechanism"`
	User      string `json:"user"`
	Password  string `json:"password"` // for OAUTHBEARER, the access token
}

// bearerToken is the syntax of RFC 6750, section 2.1. Other characters could append SASL extensions to the token.
var bearerToken = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)

// logIn starts a session if the cluster accepts the credentials.
func (c *Console) logIn(w http.ResponseWriter, r *http.Request) {
	s, err := c.authenticate(w, r)
	if err != nil {
		writeError(w, err)
		return
	}
	c.startSession(w, r, s)
}

// startSession registers a verified session and responds with its cookie.
func (c *Console) startSession(w http.ResponseWriter, r *http.Request, s *session) {
	c.sessions.remove(r) // a login always gets a new cookie, which prevents session fixation
	value := c.sessions.add(s)
	setCookie(w, r, cookieName(r), value, 0)
	writeJSON(w, http.StatusOK, struct{}{})
}

// authenticate returns a session, not yet registered, for the credentials in the request.
func (c *Console) authenticate(w http.ResponseWriter, r *http.Request) (*session, error) {
	var in credentials
	err := readJSON(w, r, &in)
	s := &session{opt: &c.opt, started: time.Now()}
	switch {
	case err != nil:
		return nil, err
	case !slices.Contains(c.opt.Mechanisms, in.Mechanism):
		return nil, invalidf("the mechanism %q is not enabled", in.Mechanism)
	case len(in.User) > 1<<10 || len(in.Password) > 64<<10:
		return nil, invalidf("the credentials are too long")
	case in.Mechanism == sasl.OAuthBearer:
		token := strings.TrimSpace(in.Password)
		if !bearerToken.MatchString(token) {
			return nil, invalidf("this is not an access token")
		}
		s.mechanism = clientconfig.NewTokenMechanism(func(context.Context) (oauth.Auth, error) { return oauth.Auth{Token: token}, nil })
		s.owner = tokenSubject(token)
	default:
		s.user, s.owner = in.User, in.User
		if s.mechanism, err = clientconfig.NewPasswordMechanism(in.Mechanism, in.User, in.Password, false); err != nil {
			return nil, invalidf("enter a user name and a password")
		}
		if c.opt.WatchUser != nil {
			s.isRevoked = c.opt.WatchUser(in.Mechanism, in.User)
		}
	}
	return s, c.verifySession(r, s, in.Mechanism)
}

// verifySession checks a new session's credentials by connecting to the cluster, because the console has no user
// database. Logins have their own slots, so password guessing cannot delay the users who are logged in.
func (c *Console) verifySession(r *http.Request, s *session, mechanism string) error {
	slots := c.passwordLogins
	if mechanism == sasl.OAuthBearer { // the broker may have to wait for the provider's keys
		slots = c.tokenLogins
	}
	network := c.browserNetwork(r)
	if err := slots.acquireSlot(r.Context(), network); err != nil {
		return err
	}
	defer slots.release(network, 1)
	// The broker sees only the console's address, so the browser's is logged here.
	log := c.opt.Log.With("user", s.owner, "mechanism", mechanism, "remote", c.browserAddress(r))
	if err := s.identify(r.Context()); err != nil {
		s.close()
		log.Info("console login failed", "error", err)
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			err = statusErrorf(http.StatusUnauthorized, "the cluster rejected these credentials")
		} else if errors.Is(err, kerr.IllegalSaslState) {
			err = invalidf("the cluster's listener does not use SASL, so it cannot verify a login")
		}
		return err
	}
	log.Info("console login succeeded", "principal", s.owner)
	return nil
}

// identify connects a new session, and replaces its owner with the principal that the broker has authenticated. Only the
// broker knows which claim of a token names the user. If it does not report the principal, the claimed name remains.
func (s *session) identify(ctx context.Context) error {
	adm, err := s.acquire(ctx)
	if err != nil {
		return err
	}
	defer s.release()
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	principal, err := client.DescribePrincipal(ctx, adm)
	if err != nil {
		return err
	}
	if s.tokens != nil && principal != "" {
		_, s.user, _ = strings.Cut(principal, ":")
	}
	// The mechanism keeps the subject of a token apart from a password user of that name.
	s.owner = cmp.Or(principal, s.mechanism.Name()+":"+s.owner)
	return nil
}

// tokenSubject returns the sub claim of a JWT, or "". It does not verify the token; the broker does.
func tokenSubject(token string) string {
	var claims struct{ Sub string }
	if parts := strings.Split(token, "."); len(parts) == 3 {
		payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
		_ = json.Unmarshal(payload, &claims)
	}
	return claims.Sub
}

// logOut ends the request's session. It ignores the body, but requires its content type like every other POST.
func (c *Console) logOut(w http.ResponseWriter, r *http.Request) {
	if _, err := readBody(w, r, loginLimits); err != nil {
		writeError(w, err)
		return
	}
	c.sessions.remove(r)
	setCookie(w, r, cookieName(r), "", 0)
	writeJSON(w, http.StatusOK, struct{}{})
}

// setCookie sets a cookie, or deletes it if value is empty. With a lifetime of 0, it lasts until the browser closes. It
// has no path, so it applies to the API's directory even behind a proxy that adds a prefix.
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, lifetime time.Duration) {
	cookie := &http.Cookie{
		Name: name, Value: value, MaxAge: int(lifetime.Seconds()), HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	}
	if value == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}
