package node

import (
	"log/slog"
	"maps"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// Nodes on one machine each get an admin port. An explicit address is never replaced.
func TestAdminPortFallback(t *testing.T) {
	listen := func(network, addr string) (net.Listener, error) {
		switch addr {
		case "127.0.0.1:9680", "127.0.0.1:9681":
			return nil, &net.OpError{
				Op: "listen", Net: network, Err: os.NewSyscallError("bind", syscall.EADDRINUSE),
			}
		case "127.0.0.1:9682":
			addr = "127.0.0.1:0" // avoid conflicts with parallel tests
		}
		return net.Listen(network, addr)
	}
	for name, c := range map[string]struct {
		set  config.Map
		want string
	}{
		"default, in a cluster": {config.Map{"cluster.bootstrap.expect": "1"}, ""},
		"default, standalone":   {config.Map{}, ""},
		"explicit, in a cluster": {
			config.Map{"cluster.bootstrap.expect": "1", "admin.listener": "127.0.0.1:9681"},
			"127.0.0.1:9681",
		},
	} {
		t.Run(name, func(t *testing.T) {
			static := config.Map{"listeners": "PLAINTEXT://127.0.0.1:0", "log.dirs": "/data"}
			maps.Copy(static, c.set)
			n, err := New(static, Env{
				Listen: listen, FS: vfs.NewVolatile(), Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			err = launchNode(t, n).AwaitReady(testContext(t))
			switch {
			case err == nil && (c.want != "" || n.AdminAddr() == ""):
				t.Errorf("node started with unexpected admin address %q", n.AdminAddr())
			case err == nil && config.AdminListener.In(n.brokerConfig(n.Image())) != "127.0.0.1:9682":
				t.Error("the broker's config does not show the port that it took")
			case err != nil && (c.want == "" || !strings.Contains(err.Error(), "admin.listener "+c.want)):
				t.Errorf("node exited with unexpected error %v", err)
			}
		})
	}
}

// Stopping a node that is waiting for its cluster is not an error.
func TestStopWhileWaitingForCluster(t *testing.T) {
	waiting := make(catchUpWatcher)
	log := slog.New(slog.NewTextHandler(waiting, &slog.HandlerOptions{Level: slog.LevelDebug}))
	n := launch(t, Env{Logger: log}, config.Map{"cluster.bootstrap.expect": "3"})
	<-waiting
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
}

// catchUpWatcher is a log writer that is closed when the node starts to catch up with its cluster.
type catchUpWatcher chan struct{}

func (c catchUpWatcher) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "catching up with the cluster") {
		close(c)
	}
	return len(line), nil
}
