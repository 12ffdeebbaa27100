package console

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/oauth2"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

// Single sign-on is the authorization code flow with PKCE (decision 0061). The provider redirects to the application
// itself, which posts the code, so the API accepts no cross-origin request. A pending login exists only in a cookie
// that holds its code verifier. The broker validates the access token, like one that a user pastes.

// signOnTimeout is how long a user has for logging in at the provider.
const signOnTimeout = 15 * time.Minute

// signOnStart is the body of a request to begin single sign-on.
type signOnStart struct {
	RedirectURI string `json:"redirect_uri"` // the application's URL, which only the browser knows behind a proxy
}

// signOnRedirect names the provider's login page.
type signOnRedirect struct {
	URL string `json:"url"`
}

// signOnFinish holds the provider's authorization response.
type signOnFinish struct {
	RedirectURI string `json:"redirect_uri"`
	Code        string `json:"code"`
	State       string `json:"state"`
	Issuer      string `json:"iss"`
}

func verifierCookieName(r *http.Request) string { return cookieName(r) + "-sso" }

// deriveState returns the state parameter, which ties the provider's response to the browser that has the verifier.
func deriveState(verifier string) string {
	digest := sha256.Sum256([]byte("state " + verifier))
	return base64.RawURLEncoding.EncodeToString(digest[:])
}

// beginSignOn returns the URL at which the user logs in.
func (c *Console) beginSignOn(w http.ResponseWriter, r *http.Request) {
	var in signOnStart
	err := readJSON(w, r, &in)
	if err == nil {
		err = checkRedirectURI(r, in.RedirectURI)
	}
	var d *discovery
	if err == nil {
		err = c.callProvider(r, func(ctx context.Context) (err error) {
			d, err = c.opt.Provider.discover(ctx)
			return err
		})
	}
	if err != nil {
		writeError(w, err)
		return
	}
	verifier := oauth2.GenerateVerifier()
	setCookie(w, r, verifierCookieName(r), verifier, signOnTimeout)
	writeJSON(w, http.StatusOK, signOnRedirect{c.opt.Provider.authorizationURL(d, in.RedirectURI, deriveState(verifier), verifier)})
}

// checkRedirectURI accepts only the console's own host. The provider compares the whole URI with those registered.
func checkRedirectURI(r *http.Request, text string) error {
	u, err := url.Parse(text)
	if err != nil || !isWebURL(text) || hostName(u.Host) != hostName(r.Host) || len(text) > 2<<10 {
		return invalidf("the redirect URI is not on the console's host; a proxy must preserve the Host header")
	}
	return nil
}

// finishSignOn starts a session if the provider accepts the code and the cluster accepts its access token.
func (c *Console) finishSignOn(w http.ResponseWriter, r *http.Request) {
	tokens, err := c.redeemCode(w, r)
	if err != nil {
		writeError(w, err)
		return
	}
	user := tokenSubject(tokens.current.Load().AccessToken)
	s := &session{opt: &c.opt, started: time.Now(), user: user, owner: user, tokens: tokens}
	s.mechanism = clientconfig.NewTokenMechanism(tokens.authenticate)
	if err := c.verifySession(r, s, sasl.OAuthBearer); err != nil {
		writeError(w, err)
		return
	}
	c.startSession(w, r, s)
}

// redeemCode exchanges the code in the request for tokens.
func (c *Console) redeemCode(w http.ResponseWriter, r *http.Request) (*tokenSource, error) {
	var in signOnFinish
	if err := readJSON(w, r, &in); err != nil {
		return nil, err
	}
	verifier, err := r.Cookie(verifierCookieName(r))
	if err != nil || verifier.Value == "" || subtle.ConstantTimeCompare([]byte(in.State), []byte(deriveState(verifier.Value))) != 1 {
		return nil, statusErrorf(http.StatusUnauthorized, "this login has expired or was started elsewhere; try again")
	}
	setCookie(w, r, verifier.Name, "", 0)
	if err := checkRedirectURI(r, in.RedirectURI); err != nil {
		return nil, err
	}
	if len(in.Code) > 8<<10 {
		return nil, invalidf("the code is too long")
	}
	tokens := &tokenSource{provider: c.opt.Provider, lock: semaphore.NewWeighted(1)}
	err = c.callProvider(r, func(ctx context.Context) (err error) {
		d, err := c.opt.Provider.discover(ctx)
		if err != nil {
			return err
		}
		if (d.SendsIssuer || in.Issuer != "") && strings.TrimSuffix(in.Issuer, "/") != strings.TrimSuffix(d.Issuer, "/") {
			return statusErrorf(http.StatusUnauthorized, "the response is not from the configured provider")
		}
		tokens.discovery = d
		token, err := c.opt.Provider.requestToken(ctx, d, url.Values{
			"grant_type": {"authorization_code"}, "code": {in.Code}, "code_verifier": {verifier.Value},
			"redirect_uri": {in.RedirectURI},
		})
		if err == nil {
			tokens.store(token)
		}
		return err
	})
	return tokens, err
}

// refreshToken refreshes a session's access token if it is due. It runs before the request is admitted, so a provider
// that hangs holds nothing that other users need. It fails with errBusy, or like tokenSource.refresh.
func (c *Console) refreshToken(r *http.Request, s *session) error {
	if s.tokens == nil || !s.tokens.isDue() {
		return nil
	}
	release, err := admit(c.refreshes, s.owner)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), providerTimeout)
	defer cancel()
	return s.tokens.refresh(ctx)
}

// callProvider runs call, which unauthenticated requests can cause, in one of a few slots. They are not those of the
// other logins, so passwords still work while the provider hangs. Only the log receives the details of a failure.
func (c *Console) callProvider(r *http.Request, call func(context.Context) error) error {
	network := c.browserNetwork(r)
	if err := c.signOns.acquireSlot(r.Context(), network); err != nil {
		return err
	}
	defer c.signOns.release(network, 1)
	err := call(r.Context())
	if err == nil {
		return nil
	}
	c.opt.Log.Info("console single sign-on failed", "remote", c.browserAddress(r), "error", err)
	switch {
	case errors.As(err, new(*statusError)):
		return err
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return statusErrorf(http.StatusUnauthorized, "the identity provider rejected this login; try again")
	}
	return statusErrorf(http.StatusBadGateway, "the request to the identity provider failed; the console's log has the cause")
}
