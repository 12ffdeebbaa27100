package clientconfig

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestTokenEndpointUsesTruststoreOfLoginModule(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token": "token"}`)
	}))
	defer server.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for isTrusted, options := range map[bool]config.Map{true: {"ssl.truststore.certificates": string(certificate)}, false: nil} {
		mechanism, err := newOAuthMechanism(config.Map{OAuthTokenEndpoint: server.URL}, options, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := mechanism.Authenticate(t.Context(), "broker"); (err == nil) != isTrusted {
			t.Errorf("trusted=%v: got %v", isTrusted, err)
		}
	}
}
