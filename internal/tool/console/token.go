package console

import (
	"crypto/subtle"
	"net/http"
	"strings"
)

// Options.Token travels only in a URL's fragment, which browsers do not send, and in the Authorization header. A cookie would
// also reach the servers that other accounts run on this host, because browsers share a host's cookies among its ports.

var errNoToken = statusErrorf(http.StatusUnauthorized, "the token is missing or wrong: open the whole URL that `jocko console` printed, "+
	"or send that token as a bearer token")

// URLWithToken returns the URL that gives a browser the token. If the token is empty, it returns url.
func URLWithToken(url, token string) string {
	if token == "" {
		return url
	}
	return url + "#token=" + token
}

// hasToken reports whether a request has the bearer token. Every request has the empty token.
func hasToken(r *http.Request, token string) bool {
	scheme, sent, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return token == "" || strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare([]byte(sent), []byte(token)) == 1
}

// rejectAnonymous responds to a request that has no session.
func (c *Console) rejectAnonymous(w http.ResponseWriter) {
	if c.opt.Token == "" {
		writeError(w, errNotLoggedIn)
		return
	}
	w.Header().Set("WWW-Authenticate", "Bearer")
	writeError(w, errNoToken)
}
