package node

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestLoopbackListenersServeIPv6(t *testing.T) {
	probe, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		tier.Missing(t, "no IPv6 loopback address: %v", err)
	}
	probe.Close()

	n := run(t, Env{}, config.Map{"admin.listener": "127.0.0.1:0"})
	kafka := strings.Replace(n.Addr(), "127.0.0.1", "[::1]", 1)
	admin := strings.Replace(n.AdminAddr(), "127.0.0.1", "[::1]", 1)
	if err := client(t, n, kgo.SeedBrokers(kafka)).Ping(testContext(t)); err != nil {
		t.Error(err)
	}
	resp, err := http.Get("http://" + admin + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("/healthz returned %s", resp.Status)
	}
}
