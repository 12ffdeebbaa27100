package node

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// The broker is blocked while it opens its logs and again while it closes them. It must stay live throughout, or a
// supervisor would kill it during a long recovery, and be ready only in between.
func TestHealthFromStartToStop(t *testing.T) {
	opening, open := make(chan struct{}), make(chan struct{})
	closing, shut := make(chan struct{}), make(chan struct{})
	hold := func(reached chan<- struct{}, release <-chan struct{}) func() {
		return sync.OnceFunc(func() {
			close(reached)
			<-release
		})
	}
	holdOpen, holdShut := hold(opening, open), hold(closing, shut)
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		switch {
		case strings.HasSuffix(op.Path, "meta.properties.tmp") && op.Kind == vfs.OpCreate:
			holdOpen()
		case strings.Contains(op.Path, "cleanshutdown") && op.Kind == vfs.OpCreate:
			holdShut()
		}
		return nil
	})
	bound := make(chan net.Addr, 2)
	listen := func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		if err == nil {
			bound <- l.Addr()
		}
		return l, err
	}
	n := launch(t, Env{FS: fs, Listen: listen}, config.Map{
		"admin.listener": "127.0.0.1:0",
	})
	url := "http://" + (<-bound).String()
	check := func(path string, wantCode int, want string) {
		t.Helper()
		if code, body := httpGet(t, n, url+path); code != wantCode || !strings.Contains(body, want) {
			t.Errorf("%s: %d %q, want %d %q", path, code, body, wantCode, want)
		}
	}
	<-opening
	check("/healthz", 200, "ok")
	check("/readyz", 503, "broker is starting: opening logs")
	check("/metrics", 200, "jocko_ready 0\n")
	close(open)
	n.awaitReady(t)
	check("/readyz", 200, "ok")
	check("/metrics", 200, "jocko_ready 1\n")
	n.Cancel()
	<-closing
	check("/healthz", 200, "ok")
	check("/readyz", 503, "broker is stopping")
	close(shut)
	if err := n.Wait(); err != nil {
		t.Error(err)
	}
}

// httpGet sends one request on a new connection.
func httpGet(t *testing.T, n *runningNode, url string) (int, string) {
	t.Helper()
	rq, err := http.NewRequestWithContext(testContext(t), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	rsp, err := (&http.Transport{DialContext: n.dial, DisableKeepAlives: true}).RoundTrip(rq)
	if err != nil {
		t.Fatal(err)
	}
	defer rsp.Body.Close()
	body, err := io.ReadAll(rsp.Body)
	if err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return rsp.StatusCode, string(body)
}
