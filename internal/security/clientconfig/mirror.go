package clientconfig

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

// ReadSourceProperties reads the client properties of a mirror's source, and returns them with the addresses to connect
// to: those of bootstrap that the file's bootstrap.servers lists or, if bootstrap is empty, all that it lists. An empty path
// stands for no properties.
//
// The path and the addresses come from a request, so the file must consent to both. Otherwise a request could send any
// credentials on the machine to any host, or pass off a log segment as properties that read a secret (CVE-2024-31141).
// It therefore fails unless the path is absolute and ends in .properties, and an address remains. It also fails like
// ReadProperties.
func ReadSourceProperties(path string, bootstrap []string) (config.Map, []string, error) {
	if path == "" {
		return config.Map{}, bootstrap, nil
	}
	if !filepath.IsAbs(path) || filepath.Ext(path) != ".properties" {
		return nil, nil, fmt.Errorf("%s: the path must be absolute and end in .properties", path)
	}
	p, err := ReadProperties(path)
	if err != nil {
		return nil, nil, err
	}
	listed := strings.Fields(strings.ReplaceAll(p[BootstrapServers], ",", " "))
	if len(listed) == 0 {
		return nil, nil, fmt.Errorf("%s: add %s with the source's addresses", path, BootstrapServers)
	}
	if len(bootstrap) == 0 {
		return p, listed, nil
	}
	addrs := slices.DeleteFunc(slices.Clone(bootstrap), func(addr string) bool { return !slices.Contains(listed, addr) })
	if len(addrs) == 0 {
		return nil, nil, fmt.Errorf("%w; if the source of an existing mirror has moved, run `jocko mirror alter --from`", newUnlistedError(path, bootstrap[0]))
	}
	return p, addrs, nil
}

// CheckSourceAddresses is ReadSourceProperties for addresses that an operator has just given. It also fails if the file
// omits any of them.
func CheckSourceAddresses(path string, bootstrap []string) ([]string, error) {
	if path == "" {
		return bootstrap, nil
	}
	_, listed, err := ReadSourceProperties(path, nil)
	if err != nil || len(bootstrap) == 0 {
		return listed, err
	}
	for _, addr := range bootstrap {
		if !slices.Contains(listed, addr) {
			return nil, newUnlistedError(path, addr)
		}
	}
	return bootstrap, nil
}

func newUnlistedError(path, addr string) error {
	return fmt.Errorf("%s: %s does not list %s; add that address, because the file's credentials are "+
		"sent only to the addresses that the file lists", path, BootstrapServers, addr)
}

// SourceOptions is ConnectionOptions for a client that outlives its certificates: each connection reads the keystores and
// truststores again, and fails if it cannot. dial opens the TCP connections. It fails for an invalid protocol or SASL setting.
func (l *Logins) SourceOptions(p config.Map, dial func(ctx context.Context, network, addr string) (net.Conn, error), warn certs.Warn,
) ([]kgo.Opt, error) {
	protocol, err := ParseProtocol(p)
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !protocol.UsesTLS() {
			return dial(ctx, network, addr)
		}
		secure, err := certs.NewClient(p, warn)
		if err != nil {
			return nil, err
		}
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		host, _, _ := net.SplitHostPort(addr) // dial has parsed addr
		secured := secure.Wrap(conn, host)
		if err := secured.HandshakeContext(ctx); err != nil {
			conn.Close()
			return nil, fmt.Errorf("TLS handshake: %w", err)
		}
		return secured, nil
	})}
	if id := p[clientID]; id != "" {
		opts = append(opts, kgo.ClientID(id))
	}
	if !protocol.UsesSASL() {
		return opts, nil
	}
	login, err := l.find(p, tokenTimeout, warn)
	if err != nil {
		return nil, err
	}
	return append(opts, useLogin(login)...), nil
}

// handshakeTimeout is as long as kgo waits for a response. On a saturated link, each round trip can take seconds.
const handshakeTimeout = 10 * time.Second
