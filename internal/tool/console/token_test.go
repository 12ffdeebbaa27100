package console

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestEveryCallNeedsTheToken(t *testing.T) {
	const token = "SECRET"
	c := newConsole(t, jockotest.Start(t).Addr(), Options{Token: token})
	for _, r := range c.routes() {
		for _, header := range []string{"", "Bearer ", "Bearer SECRE", "Bearer SECRETS", "Basic " + token} {
			w := send(c, r.method+" /api/"+r.path+"?token="+token, "{}", "Authorization", header, "Cookie", "token="+token)
			expect(t, w, 401, "the token is missing or wrong")
		}
	}
	expect(t, send(c, "GET /api/session", ""), 200, `"needs_token":true,"active":false`)
	for _, request := range []string{"GET /", "GET /api/session", "GET /api/topics"} {
		w := send(c, request, "", "Authorization", "Bearer "+token)
		if w.Code != 200 || strings.Contains(w.Body.String(), token) || w.Header().Get("Set-Cookie") != "" {
			t.Errorf("%s: got %d %v %.300s, want neither the token nor a cookie", request, w.Code, w.Header(), w.Body)
		}
	}
}
