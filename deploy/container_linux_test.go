package deploy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
)

// This file runs the image without a container engine. A container is a chroot with its own network namespace and host
// name. Its files are those that the Dockerfile adds, on BusyBox and bash instead of Alpine.

// buildImage creates the image's file system in dir/image.
func buildImage(t *testing.T, dir string) {
	requirePrograms(t, "busybox", "kcat")
	root := filepath.Join(dir, "image")
	run(t, "sh", "-ec", `mkdir -p $0/bin $0/usr/bin $0/usr/sbin $0/usr/lib $0/etc $0/proc $0/dev; mkdir -m 1777 $0/tmp
		cp $(command -v busybox) $(command -v bash) $0/bin
		cp --parents $(ldd $0/bin/* 2>/dev/null | grep -o '/[^ ]*\.so[^ ]*' | sort -u) $0
		chroot $0 /bin/busybox --install -s /bin
		cp -R image $0/usr/lib/jocko; chroot $0 /bin/sh /usr/lib/jocko/install
		cd ..; CGO_ENABLED=0 go build -o $0/usr/bin/jocko ./cmd/jocko`, root)
}

// instruction returns the arguments of an instruction in the Dockerfile.
func instruction(t *testing.T, name string) (args []string) {
	text := strings.ReplaceAll(readFile(t, "Dockerfile"), "\\\n", " ")
	line := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(text)[1]
	if i := strings.Index(line, "["); i >= 0 {
		must(t, json.Unmarshal([]byte(line[i:]), &args))
		return args
	}
	return strings.Fields(line)
}

// composeFile is the part of a Compose file that the tests implement.
type composeFile struct {
	Services map[string]*container

	// Client holds librdkafka properties for a client on the host. With the changes in Rejected, it must be rejected.
	Client   map[string]string `yaml:"x-client"`
	Rejected map[string]string `yaml:"x-rejected-client"`
}

type container struct {
	User           string
	Environment    variables
	Ports, Volumes []string
	Healthcheck    struct{ Test any }

	t          *testing.T
	name, root string
	process    *process
}

// variables is a service's environment, which is written as a map or as a list.
type variables map[string]string

func (v *variables) UnmarshalYAML(n *yaml.Node) error {
	*v = make(variables)
	var list []string
	if n.Decode(&list) != nil {
		return n.Decode((*map[string]string)(v))
	}
	for _, entry := range list {
		name, value, _ := strings.Cut(entry, "=")
		(*v)[name] = value
	}
	return nil
}

// createContainers creates the file systems, volumes and network of a file's services, and publishes their ports. Bind
// mounts are relative to dir, and a named volume is dir/volumes/NAME.
func createContainers(t *testing.T, dir string, f *composeFile) {
	run(t, "sh", "-ec", "ip link add bridge0 up type bridge; ip addr add 10.1.0.1/24 dev bridge0")
	t.Cleanup(func() { run(t, "ip", "link", "delete", "bridge0") })
	t.Cleanup(func() { must(t, os.RemoveAll(filepath.Join(dir, "volumes"))) })
	hosts := "127.0.0.1 localhost\n"
	for i, name := range slices.Sorted(maps.Keys(f.Services)) {
		c, ip := f.Services[name], fmt.Sprintf("10.1.0.%d", i+2)
		c.t, c.name, c.root = t, name, filepath.Join(t.TempDir(), "root")
		hosts += ip + " " + name + "\n"
		run(t, "sh", "-ec", `cp -a $0/image $1; ip netns add $2
			ip link add v-$2 master bridge0 up type veth peer name eth0 netns $2
			ip -n $2 addr add $3/24 dev eth0; ip -n $2 link set eth0 up; ip -n $2 link set lo up`, dir, c.root, name, ip)
		t.Cleanup(func() { run(t, "sh", "-ec", "ip link delete v-$0; ip netns delete $0", name) })
		c.mount("/proc", "/proc")
		c.mount("/dev", "/dev")
		for _, v := range append([]string{name + "-anonymous:" + instruction(t, "VOLUME")[0]}, c.Volumes...) {
			parts := strings.Split(v, ":")
			source := filepath.Join(dir, parts[0])
			if !strings.HasPrefix(v, "./") { // A new volume is a copy of its mount point, including the owner.
				source = filepath.Join(dir, "volumes", parts[0])
				run(t, "sh", "-ec", "mkdir -p $0 $1; cp -a $0/. $1", c.root+parts[1], source)
			}
			c.mount(source, parts[1])
		}
		for _, ports := range c.Ports {
			parts := strings.Split(ports, ":")
			forwardPort(t, ":"+parts[len(parts)-2], ip+":"+parts[len(parts)-1])
		}
	}
	for _, c := range f.Services {
		writeFile(t, c.root+"/etc/hosts", hosts, 0o644)
	}
}

func (c *container) mount(source, path string) {
	must(c.t, os.MkdirAll(c.root+path, 0o755))
	must(c.t, syscall.Mount(source, c.root+path, "", syscall.MS_BIND|syscall.MS_REC, ""))
	c.t.Cleanup(func() {
		if err := syscall.Unmount(c.root+path, syscall.MNT_DETACH); err != nil {
			panic(err) // Otherwise the removal of the root would descend into the mount.
		}
	})
}

// forwardPort listens on addr and forwards each connection to target, until the test ends.
func forwardPort(t *testing.T, addr, target string) {
	l, err := net.Listen("tcp", addr)
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", target); err == nil {
					go func() { _, _ = io.Copy(out, in); out.Close() }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
}

// command returns a command that runs in the container.
func (c *container) command(args ...string) *exec.Cmd {
	user := cmp.Or(c.User, instruction(c.t, "USER")[0])
	if !strings.Contains(user, ":") {
		user += ":0"
	}
	env := append(instruction(c.t, "ENV"), "PATH=/usr/sbin:/usr/bin:/bin")
	for name, value := range c.Environment {
		env = append(env, name+"="+value)
	}
	return exec.Command("ip", slices.Concat([]string{
		"netns", "exec", c.name, "unshare", "--uts", "sh", "-c", `echo $0 >/proc/sys/kernel/hostname; exec "$@"`, c.name,
		"chroot", "--userspec=" + user, "--groups=", c.root, "/bin/env", "-i",
	}, env, args)...)
}

// up starts the container. Without arguments, it runs the image's default command.
func (c *container) up(args ...string) {
	if args == nil {
		args = instruction(c.t, "CMD")
	}
	c.process = start(c.t, c.command(append(instruction(c.t, "ENTRYPOINT"), args...)...))
}

// awaitHealthy waits for the image's health check, and then for the service's own.
func (c *container) awaitHealthy() {
	checks := [][]string{instruction(c.t, "HEALTHCHECK")}
	switch test := c.Healthcheck.Test.(type) {
	case string:
		checks = append(checks, []string{"/bin/sh", "-c", strings.ReplaceAll(test, "$$", "$")})
	case []any:
		var args []string
		if test[0] == "CMD-SHELL" {
			args = []string{"/bin/sh", "-c"}
		}
		for _, arg := range test[1:] {
			args = append(args, arg.(string))
		}
		checks = append(checks, args)
	}
	for _, check := range checks {
		eventually(c.t, func() error {
			if c.process.exited() {
				c.t.Fatalf("%s exited: %v", c.name, c.process.err)
			}
			_, err := output(c.command(check...))
			return err
		})
	}
}

// wantFailure checks that the container exits with an error that contains text.
func (c *container) wantFailure(text string) {
	c.t.Helper()
	c.up()
	eventually(c.t, func() error {
		if !c.process.exited() {
			return fmt.Errorf("%s is running, want it to fail with %q", c.name, text)
		}
		return nil
	})
	if log := readFile(c.t, c.process.log); c.process.err == nil || !strings.Contains(log, text) {
		c.t.Fatalf("%s exited with %v, want an error that contains %q:\n%s", c.name, c.process.err, text, log)
	}
}
