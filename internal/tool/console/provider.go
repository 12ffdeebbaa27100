package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

const (
	providerTimeout   = 10 * time.Second // of one request
	discoveryLifetime = time.Hour
	maxDiscoveryBytes = 1 << 20
	// refreshMargin is how long before its expiry an access token is replaced, unless that is more than half its lifetime.
	refreshMargin = 10 * time.Second
	// assumedLifetime is that of an access token whose provider states none.
	assumedLifetime = 30 * time.Second
)

// ProviderOptions describes the console's registration at an OpenID Connect provider.
type ProviderOptions struct {
	Issuer       string // URL
	ClientID     string
	ClientSecret string // empty for a public client
	Scopes       []string
	Parameters   []string   // name=value, added to authorization and token requests
	Truststore   string     // path; empty for the system's CAs
	Warn         certs.Warn // for entries of the truststore
}

// Provider is an OpenID Connect provider from which users get access tokens. It is safe for concurrent use.
type Provider struct {
	opt        ProviderOptions
	parameters url.Values
	client     *http.Client
	discovered atomic.Pointer[discovery]
}

// discovery is the provider's metadata (OpenID Connect Discovery, section 3).
type discovery struct {
	Issuer                string   `json:"issuer"`
	AuthorizationEndpoint string   `json:"authorization_endpoint"`
	TokenEndpoint         string   `json:"token_endpoint"`
	AuthMethods           []string `json:"token_endpoint_auth_methods_supported"`
	SendsIssuer           bool     `json:"authorization_response_iss_parameter_supported"` // RFC 9207
	expires               time.Time
}

// reservedParameters are those that the security of the flow depends on.
var reservedParameters = []string{
	"client_id", "client_secret", "code", "code_challenge", "code_challenge_method", "code_verifier", "grant_type",
	"redirect_uri", "refresh_token", "response_mode", "response_type", "scope", "state",
}

// NewProvider validates opt and reads the truststore. It does not contact the provider, so that an outage does not keep
// a broker from starting.
func NewProvider(opt ProviderOptions) (*Provider, error) {
	if !isWebURL(opt.Issuer) {
		return nil, errors.New("the issuer must be an https or http URL without credentials")
	}
	p := &Provider{opt: opt, parameters: make(url.Values)}
	for _, parameter := range opt.Parameters {
		name, value, ok := strings.Cut(parameter, "=")
		if !ok || name == "" || slices.Contains(reservedParameters, name) || p.parameters.Has(name) {
			return nil, fmt.Errorf("parameter %q: want a unique name=value that the console does not set itself", name)
		}
		p.parameters.Set(name, value)
	}
	secure, err := certs.NewClient(config.Map{config.SSLTruststoreLocation.Name: opt.Truststore}, opt.Warn)
	if err != nil {
		return nil, err
	}
	p.client = &http.Client{
		Transport: secure.Transport(nil),
		Timeout:   providerTimeout,
		// A redirect would send the client secret and the code to another address.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p, nil
}

func isWebURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && u.User == nil
}

// discover returns the provider's metadata, which it caches.
func (p *Provider) discover(ctx context.Context) (*discovery, error) {
	if d := p.discovered.Load(); d != nil && time.Now().Before(d.expires) {
		return d, nil
	}
	issuer := strings.TrimSuffix(p.opt.Issuer, "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, issuer+"/.well-known/openid-configuration", nil)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	d := &discovery{expires: time.Now().Add(discoveryLifetime)}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxDiscoveryBytes)).Decode(d)
	switch {
	case resp.StatusCode != http.StatusOK || err != nil:
		return nil, fmt.Errorf("%s returned HTTP status %d and no metadata", req.URL, resp.StatusCode)
	case strings.TrimSuffix(d.Issuer, "/") != issuer:
		return nil, fmt.Errorf("the provider's issuer is %q instead of %q", d.Issuer, p.opt.Issuer)
	}
	for _, endpoint := range []string{d.AuthorizationEndpoint, d.TokenEndpoint} {
		if !isWebURL(endpoint) || req.URL.Scheme == "https" && !strings.HasPrefix(endpoint, "https:") {
			return nil, fmt.Errorf("the provider's endpoint %q is not an https URL", endpoint)
		}
	}
	p.discovered.Store(d)
	return d, nil
}

// authorizationURL returns the page at which a user logs in (RFC 6749, section 4.1.1, with RFC 7636).
func (p *Provider) authorizationURL(d *discovery, redirectURI, state, verifier string) string {
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	for name := range p.parameters {
		options = append(options, oauth2.SetAuthURLParam(name, p.parameters.Get(name)))
	}
	registration := oauth2.Config{
		ClientID: p.opt.ClientID, Scopes: p.opt.Scopes, RedirectURL: redirectURI,
		Endpoint: oauth2.Endpoint{AuthURL: d.AuthorizationEndpoint},
	}
	return registration.AuthCodeURL(state, options...)
}

// requestToken sends a grant to the token endpoint. It uses package clientcredentials for every type of grant, because
// oauth2.Config cannot add parameters to a refresh. If the provider rejects the grant, the error matches
// kerr.SaslAuthenticationFailed. Errors do not quote the response, which may hold a token.
func (p *Provider) requestToken(ctx context.Context, d *discovery, grant url.Values) (*oauth2.Token, error) {
	maps.Copy(grant, p.parameters)
	request := clientcredentials.Config{
		ClientID: p.opt.ClientID, ClientSecret: p.opt.ClientSecret, TokenURL: d.TokenEndpoint, EndpointParams: grant,
		AuthStyle: oauth2.AuthStyleInHeader, // detecting it would use a code twice
	}
	if p.opt.ClientSecret == "" || d.AuthMethods != nil && !slices.Contains(d.AuthMethods, "client_secret_basic") {
		request.AuthStyle = oauth2.AuthStyleInParams
	}
	token, err := request.Token(context.WithValue(ctx, oauth2.HTTPClient, p.client))
	if rejection, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		err = fmt.Errorf("the token endpoint returned HTTP status %d %.64q", rejection.Response.StatusCode, rejection.ErrorCode)
		if rejection.ErrorCode == "invalid_grant" {
			err = fmt.Errorf("%w: %w", err, kerr.SaslAuthenticationFailed)
		}
	}
	return token, err
}

// tokenSource holds the tokens of one session.
type tokenSource struct {
	provider  *Provider
	discovery *discovery
	lock      *semaphore.Weighted // held during a refresh, because a refresh token may be valid only once
	current   atomic.Pointer[issuedToken]
}

// issuedToken is a token with the times at which it is refreshed.
type issuedToken struct {
	*oauth2.Token
	// From due on, a request refreshes the token before it is admitted. A connection does so only from overdue on, because
	// its call holds a slot while it waits for the provider.
	due, overdue time.Time
}

func (s *tokenSource) store(token *oauth2.Token) {
	expiry := token.Expiry
	if expiry.IsZero() {
		expiry = time.Now().Add(assumedLifetime)
	}
	expiry = expiry.Round(0) // brokers check the wall clock, and the monotonic clock stops during sleep
	margin := min(refreshMargin, time.Until(expiry)/2)
	s.current.Store(&issuedToken{Token: token, due: expiry.Add(-margin), overdue: expiry.Add(-margin / 5)})
}

// isDue reports whether the access token should be refreshed, and can be.
func (s *tokenSource) isDue() bool {
	token := s.current.Load()
	return token.RefreshToken != "" && !time.Now().Before(token.due)
}

// refresh replaces the access token if it is due. ctx bounds only the wait for a concurrent refresh. It fails with the
// error of ctx, or like Provider.requestToken.
func (s *tokenSource) refresh(ctx context.Context) error {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("refreshing the access token: %w", err)
	}
	defer s.lock.Release(1)
	if !s.isDue() {
		return nil
	}
	// Abandoning the request could lose the next refresh token.
	token, err := s.provider.requestToken(context.WithoutCancel(ctx), s.discovery,
		url.Values{"grant_type": {"refresh_token"}, "refresh_token": {s.current.Load().RefreshToken}})
	if err != nil {
		return fmt.Errorf("refreshing the access token: %w", err)
	}
	s.store(token) // package oauth2 keeps the refresh token if the response has none
	return nil
}

// authenticate returns the access token for a connection or a re-authentication, refreshed if necessary. Without a
// refresh token, it returns the same one until the broker rejects it.
func (s *tokenSource) authenticate(ctx context.Context) (oauth.Auth, error) {
	if !time.Now().Before(s.current.Load().overdue) {
		if err := s.refresh(ctx); err != nil {
			return oauth.Auth{}, err
		}
	}
	return oauth.Auth{Token: s.current.Load().AccessToken}, nil
}
