package clientconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kerr"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

const (
	// tokenTimeout limits a request to a token endpoint.
	tokenTimeout = 10 * time.Second
	// wrongSecretWait is the first wait after a token endpoint has refused the client.
	wrongSecretWait = 30 * time.Second
)

// NewTokenMechanism returns OAUTHBEARER, which calls getToken for each login. If a broker rejects the token, the request
// that needed the login fails with an error that matches kerr.SaslAuthenticationFailed.
func NewTokenMechanism(getToken func(context.Context) (oauth.Auth, error)) kgosasl.Mechanism {
	return tokenMechanism{oauth.Oauth(getToken)}
}

// tokenMechanism replaces the session of kgo's OAUTHBEARER with a tokenSession.
type tokenMechanism struct{ kgosasl.Mechanism }

// Authenticate implements sasl.Mechanism. It fails if there is no token.
func (m tokenMechanism) Authenticate(ctx context.Context, host string) (kgosasl.Session, []byte, error) {
	_, message, err := m.Mechanism.Authenticate(ctx, host)
	return tokenSession{}, message, err
}

// tokenSession recognizes the error challenge (RFC 7628, section 3.2.2). kgo does not acknowledge that, so it never
// receives the broker's error code.
type tokenSession struct{}

// Challenge implements sasl.Session. It fails for any challenge but the empty one, which means success.
func (tokenSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	if len(challenge) > 0 {
		return false, nil, fmt.Errorf("the broker rejected the access token: %w", kerr.SaslAuthenticationFailed)
	}
	return true, nil, nil
}

// oauthLogin is OAUTHBEARER with a token that all connections share.
type oauthLogin struct {
	token      renewal.Cache[string]
	newRequest func() renewal.Request[string]
	wait       time.Duration // for a token
	extensions map[string]string
}

// newOAuthLogin returns OAUTHBEARER with tokens from a file: URL or from the client credentials grant (KIP-768). As in
// Java, the login module's ssl.* options configure the connection to the token endpoint.
func (l *Logins) newOAuthLogin(p config.Map, jaas map[string]string, tokenWait time.Duration, warn certs.Warn) (Login, error) {
	endpoint := strings.TrimSpace(p[OAuthTokenEndpoint])
	if endpoint == "" {
		return nil, errors.New("OAUTHBEARER needs " + OAuthTokenEndpoint)
	}
	extensions := make(map[string]string)
	for name, value := range jaas {
		if name, ok := strings.CutPrefix(name, "extension_"); ok {
			extensions[name] = value
		}
	}
	if _, err := certs.NewClient(config.Map(jaas), warn); err != nil {
		return nil, fmt.Errorf("%s: %w", SASLJAASConfig, err)
	}
	provider := &tokenEndpoint{dial: l.Dial, tls: jaas, warn: warn, grant: clientcredentials.Config{
		TokenURL: endpoint, ClientID: cmp.Or(p[oauthClientID], jaas["clientId"]),
		ClientSecret: cmp.Or(p[oauthClientSecret], jaas["clientSecret"]),
		Scopes:       strings.Fields(cmp.Or(p[oauthScope], jaas["scope"])),
	}}
	login := &oauthLogin{newRequest: provider.newRequest, wait: tokenWait, extensions: extensions}
	if path, ok := strings.CutPrefix(endpoint, "file:"); ok {
		login.newRequest = tokenFile(strings.TrimPrefix(path, "//")).newRequest
	}
	return login, nil
}

// Name implements sasl.Mechanism.
func (*oauthLogin) Name() string { return sasl.OAuthBearer }

// Authenticate implements sasl.Mechanism.
func (l *oauthLogin) Authenticate(ctx context.Context, addr string) (kgosasl.Session, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, l.wait) // kgo passes a context without a deadline
	defer cancel()
	request := l.newRequest()
	token, err := l.token.Get(ctx, request)
	if err != nil {
		return nil, nil, err
	}
	_, message, err := oauth.Auth{Token: token, Extensions: l.extensions}.AsMechanism().Authenticate(ctx, addr)
	return sharedTokenSession{l, request.Service, token}, message, err
}

// sharedTokenSession is the tokenSession of an oauthLogin.
type sharedTokenSession struct {
	login          *oauthLogin
	service, token string
}

// Challenge implements sasl.Session. It blames the rejection of an expired token on the service that has supplied it.
func (s sharedTokenSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	if done, response, err = (tokenSession{}).Challenge(challenge); err == nil {
		return done, response, nil
	}
	if expiry := readClaimedExpiry(s.token); !expiry.IsZero() && expiry.Before(time.Now()) {
		s.login.token.NoteRejection()
		err = &renewal.Error{IsRefusal: true, Err: fmt.Errorf("the access token from %s expired at %s", s.service, expiry.UTC().Format(time.RFC3339))}
	}
	return false, nil, err
}

// NoteOutcome implements Login. A broker rejects a valid token if the provider has replaced its signing key.
func (l *oauthLogin) NoteOutcome(_ string, err error) {
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		l.token.NoteRejection()
	}
}

// Renew implements Login.
func (l *oauthLogin) Renew() *renewal.Error { return l.token.Renew(l.newRequest()) }

// tokenFile is the path of a file in which another program keeps an access token.
type tokenFile string

func (f tokenFile) newRequest() renewal.Request[string] {
	return renewal.Request[string]{Service: "the file " + string(f), Timeout: tokenTimeout, Version: renewal.FileVersion(string(f)), Send: f.read}
}

func (f tokenFile) read(context.Context) (string, time.Time, error) {
	text, err := textfile.Read(string(f))
	token := strings.TrimSpace(string(text))
	if err == nil && token == "" {
		err = fmt.Errorf("%s is empty", f)
	}
	if err != nil {
		return "", time.Time{}, renewal.Refused(fmt.Errorf("reading the access token: %w", err), renewal.SettingsWait)
	}
	return token, findExpiry(token, time.Time{}), nil
}

// tokenEndpoint requests access tokens from an identity provider.
type tokenEndpoint struct {
	grant clientcredentials.Config
	dial  func(ctx context.Context, network, addr string) (net.Conn, error)
	tls   config.Map // The stores that it names are read for each request, because a mirror outlives its certificates.
	warn  certs.Warn
}

func (e *tokenEndpoint) String() string { return "the token endpoint " + redact.Text(e.grant.TokenURL) }

func (e *tokenEndpoint) newRequest() renewal.Request[string] {
	return renewal.Request[string]{Service: e.String(), Timeout: tokenTimeout, Send: e.request}
}

// request returns errors that do not quote the response, which may hold a token or a whole web page.
func (e *tokenEndpoint) request(ctx context.Context) (string, time.Time, error) {
	secure, err := certs.NewClient(e.tls, e.warn)
	if err != nil {
		return "", time.Time{}, renewal.Refused(fmt.Errorf("the TLS settings for %s: %w", e, err), renewal.SettingsWait)
	}
	token, err := e.grant.Token(context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: secure.Transport(e.dial)}))
	if err == nil {
		return token.AccessToken, findExpiry(token.AccessToken, token.Expiry), nil
	}
	if rejection, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := rejection.Response.StatusCode
		err = fmt.Errorf("%s responded with status %d", e, status)
		if rejection.ErrorCode != "" {
			err = fmt.Errorf("%w and the error %.64q", err, rejection.ErrorCode)
		}
		if slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, status) {
			err = renewal.Refused(fmt.Errorf("%w: check the client's ID, secret and scope", err), wrongSecretWait)
		}
		return "", time.Time{}, err
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	return "", time.Time{}, fmt.Errorf("%s has sent no access token: %w", e, cmp.Or(context.Cause(ctx), err))
}

// findExpiry returns the earlier of the expiry that the provider has stated and of that in the token, which brokers check. The result is
// zero if neither is known.
func findExpiry(token string, stated time.Time) time.Time {
	// An expiry in the past means that the clocks differ, or that the token is useless anyway.
	if claimed := readClaimedExpiry(token); claimed.After(time.Now()) && (stated.IsZero() || claimed.Before(stated)) {
		return claimed
	}
	return stated
}

// readClaimedExpiry returns the claim exp of a JSON Web Token, without verifying it, or zero.
func readClaimedExpiry(token string) time.Time {
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
		jose.HS256, jose.HS384, jose.HS512, jose.EdDSA, "none",
	})
	var claims struct {
		Expiry *jwt.NumericDate `json:"exp"`
	}
	if err != nil || parsed.UnsafeClaimsWithoutVerification(&claims) != nil {
		return time.Time{}
	}
	return claims.Expiry.Time()
}
