package clientconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestResolveBootstrap(t *testing.T) {
	addrs := []string{"127.0.0.1:9092", "no port"}
	if got, err := ResolveBootstrap(t.Context(), config.Map{dnsLookup: dnsLookupAll}, addrs); !slices.Equal(got, addrs) {
		t.Errorf("by default, got %v: %v", got, err)
	}
	got, err := ResolveBootstrap(t.Context(), config.Map{dnsLookup: strings.ToUpper(dnsLookupCanonical) + " "}, append(addrs, addrs...))
	if len(got) != 2 || got[0] == addrs[0] || !strings.HasSuffix(got[0], ":9092") || got[1] != addrs[1] {
		t.Errorf("with canonical names, got %v: %v", got, err)
	}
	if _, err := ResolveBootstrap(t.Context(), config.Map{dnsLookup: "canonical"}, addrs); err == nil {
		t.Error("an unknown value is accepted")
	}
}
