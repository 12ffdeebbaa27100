package rpc_test

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

// Removing a secret ends the open connections of a node that has only that one.
func TestRemovedSecretIsRevoked(t *testing.T) {
	inBubble(t, func(t *testing.T, tn *testNetwork) {
		var secrets *rpc.Secrets
		one := tn.start(1, "old", func(opt *rpc.Options) { secrets = opt.Credentials.(*rpc.Secrets) })
		stale := tn.start(2, "old")
		for _, step := range []struct {
			secrets []string
			served  bool
		}{{[]string{"old"}, true}, {[]string{"old", "new"}, true}, {[]string{"new", "old"}, true}, {[]string{"new"}, false}} {
			if err := secrets.Set(step.secrets...); err != nil {
				t.Fatal(err)
			}
			one.CloseUntrusted(secrets.Issued)
			time.Sleep(time.Second)
			in, out := checkCall(t, stale, 1, 1), checkCall(t, one, 2, 1)
			if (in == nil) != step.served || (out == nil) != step.served {
				t.Errorf("with %v: incoming call: %v; outgoing call: %v", step.secrets, in, out)
			}
		}
		if err := checkCall(t, tn.start(3, "new"), 1, 1); err != nil {
			t.Errorf("with the new secret: %v", err)
		}
	})
}
