package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/server"
)

// explainStartError rewrites lock and listen errors to name the conflicting resource and the process that holds it.
func explainStartError(err error) error {
	var lock *fs.PathError
	var listen *net.OpError
	switch {
	case errors.Is(err, vfs.ErrLocked) && errors.As(err, &lock):
		return &startError{lockedText(lock.Path), err}
	case errors.As(err, &listen) && listen.Op == "listen" && listen.Addr != nil:
		return &startError{listenText(err, listen), err}
	case errors.Is(err, fs.ErrPermission) && os.Getuid() > 0:
		return &startError{fmt.Sprintf("%v. The broker runs as user %d and group %d: change the owner of the files, or run "+
			"it as their owner", errorText(err), os.Getuid(), os.Getgid()), err}
	}
	return err
}

// startError is a startup failure with a user-facing message.
type startError struct {
	text string
	err  error
}

func (e *startError) Error() string { return e.text }
func (e *startError) Unwrap() error { return e.err }

// lockedText describes a locked log directory, given the path of its lock file.
func lockedText(lock string) string {
	dir := filepath.Dir(lock)
	holder := "another process"
	if p, ok := lockHolder(lock); ok {
		if p.isSelf() {
			return fmt.Sprintf("data directory %s is already in use by this process: log.dirs lists it twice under "+
				"different paths", dir)
		}
		holder = p.String()
	}
	return fmt.Sprintf("data directory %s is in use by %s. Stop that process, or choose another directory with --data", dir, holder)
}

// listenText describes a failure to listen. The text of err names the config key, unless that key is
// listeners.
func listenText(err error, listen *net.OpError) string {
	setting, flag := "listeners", "--port"
	for _, key := range []string{"cluster.listener", "serf.listener"} {
		if strings.HasPrefix(err.Error(), key) {
			setting, flag = key, "--override "+key+"=host:port"
		}
	}
	if strings.Contains(err.Error(), "admin.listener") {
		setting, flag = "admin.listener", "--override admin.listener=host:port, or disable it with --override admin.listener="
	}
	if strings.Contains(err.Error(), "schema.registry.listener") {
		setting, flag = "schema.registry.listener", "--schema-registry=PORT"
	}
	addr := listen.Addr.String()
	switch {
	case server.IsAddrInUse(err):
		holder, ok := portHolder(listen.Addr)
		if !ok {
			return fmt.Sprintf("%s: %s is in use by another process, or by another listener of this one. "+
				"Choose another port with %s", setting, addr, flag)
		}
		return fmt.Sprintf("%s: %s is in use by %s. Stop that process, or choose another port with %s",
			setting, addr, holder, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("%s: %s is not an address of this host", setting, addr)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Sprintf("%s: permission denied to listen on %s. Ports below 1024 often require privileges", setting, addr)
	}
	return fmt.Sprintf("%s: cannot listen on %s: %v", setting, addr, listen.Err)
}

// withoutOpName returns the text of err without the operation name of a wrapped fs.PathError.
func withoutOpName(err error) string {
	text := err.Error()
	var path *fs.PathError
	if errors.As(err, &path) {
		text = strings.ReplaceAll(text, path.Error(), fmt.Sprintf("%s: %v", path.Path, path.Err))
	}
	return text
}
