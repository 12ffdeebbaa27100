package chaos

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/test/tier"
)

// A broker with a bootstrap password starts although another node cannot store SCRAM users, and creates the user once
// that node is upgraded.
func TestFirstUserDuringUpgrade(t *testing.T) {
	tier.Integration(t)
	password := filepath.Join(t.TempDir(), "password")
	Must(t, os.WriteFile(password, []byte("secret"), 0o600))
	c := newCluster(t, t.TempDir(), 3, config.Map{"default.replication.factor": "3"})
	for _, p := range c.Brokers {
		p.DowngradedFeature = controller.JockoVersion
	}
	c.StartAll()
	first := c.Brokers[0]
	first.configs["sasl.bootstrap.password.file"] = password
	awaitLog := func(message string) {
		for end := time.Now().Add(time.Minute); !strings.Contains(first.Log.String(), message); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%q was not logged:\n%s", message, Tail(first.Log.String()))
			}
		}
	}
	for _, p := range c.Brokers {
		if strings.Contains(first.Log.String(), "first SCRAM user created") {
			t.Fatal("the user was created while a node of the previous version was registered")
		}
		p.Stop()
		p.DowngradedFeature = ""
		p.Start()
		awaitLog("first SCRAM user will be created when all nodes are upgraded")
	}
	awaitLog("first SCRAM user created")
}
