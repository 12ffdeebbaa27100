package brokers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

var built struct {
	sync.Mutex
	binary string
}

// jockoArgs writes Jocko's configuration and returns its command line. By default it sets one listener and one log
// directory, and disables the admin endpoint.
func (b *Broker) jockoArgs(ctx context.Context) ([]string, error) {
	binary := b.opt.Binary
	if binary == "" {
		var err error
		if binary, err = BuildJocko(ctx); err != nil {
			return nil, err
		}
	}
	if b.opt.Properties != "" {
		return []string{binary, "server", b.opt.Properties}, nil
	}
	props, err := b.writeProperties([][2]string{
		{"listeners", "PLAINTEXT://" + b.Addr},
		{"log.dirs", b.DataDir},
		{"admin.listener", b.AdminAddr},
	})
	if err != nil {
		return nil, err
	}
	return []string{binary, "server", props}, nil
}

// BuildJocko builds this repository's broker into the user's cache, once per process, and returns the binary's path.
// If JOCKO_BINARY is set, it returns that instead.
func BuildJocko(ctx context.Context) (string, error) {
	built.Lock()
	defer built.Unlock()
	if built.binary != "" {
		return built.binary, nil
	}
	if name := os.Getenv("JOCKO_BINARY"); name != "" {
		return name, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	name := filepath.Join(cache, "jocko", fmt.Sprintf("jocko-%08x", checksum([]byte(root))))
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", name, "./cmd/jocko")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build jocko: %w\n%s", err, out)
	}
	built.binary = name
	return name, nil
}

// Root returns the repository's root directory, derived from the path of this source file.
func Root() (string, error) {
	_, file, _, ok := runtime.Caller(0)
	if !ok || !filepath.IsAbs(file) {
		return rootFromWorkingDir()
	}
	return filepath.Dir(filepath.Dir(filepath.Dir(file))), nil
}

// rootFromWorkingDir finds the root for binaries built with -trimpath, which must run inside the repository.
func rootFromWorkingDir() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(mod), "module github.com/travisjeffery/jocko\n") {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("not inside Jocko's repository")
		}
		dir = parent
	}
}
