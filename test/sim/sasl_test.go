package sim

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/config"
)

// A running plaintext cluster gets its first user by a rolling restart. A delegation token can then be renewed through
// a broker whose metadata does not have it yet.
func TestSASLOnRunningCluster(t *testing.T) {
	t.Parallel()
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	withCluster(t, 1, 3, func(t *testing.T, c *Cluster) {
		connect := func(m *Machine) *kgo.Broker {
			cl := c.Client([]*Machine{m}, kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism()))
			t.Cleanup(cl.Close)
			seed := cl.SeedBrokers()[0]
			if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), seed); err != nil {
				t.Fatalf("machine %d: %v", m.Number, err)
			}
			return seed
		}
		for _, m := range c.Machines {
			m.Stop()
			m.Configs = config.Map{
				"listeners": "SASL_PLAINTEXT://" + m.Addr(), "sasl.enabled.mechanisms": "SCRAM-SHA-512",
				"sasl.bootstrap.password.file": password, "delegation.token.secret.key": "key",
			}
			m.Start()
			<-m.Ready()
			connect(m)
			time.Sleep(30 * time.Second)
		}

		controller := c.Controller()
		lagging := c.Machines[slices.IndexFunc(c.Machines, func(m *Machine) bool { return m != controller })]
		first, second := connect(controller), connect(lagging)
		c.Net.Delay(controller.IP, lagging.IP, 100*time.Millisecond)
		token, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(t.Context(), first)
		if err != nil || token.ErrorCode != 0 || lagging.process.node.Image().DelegationTokenCount() != 0 {
			t.Fatalf("got %+v, %v; want a token that the lagging broker lacks", token, err)
		}
		renewed, err := (&kmsg.RenewDelegationTokenRequest{HMAC: token.HMAC}).RequestWith(t.Context(), second)
		if err != nil || renewed.ErrorCode != 0 {
			t.Errorf("got %+v, %v", renewed, err)
		}
	})
}
