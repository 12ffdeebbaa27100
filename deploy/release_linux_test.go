package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
)

const testVersion = "99.1.2-rc.3"

// TestRelease releases a copy of the working tree for this machine's platform, and installs the packages.
func TestRelease(t *testing.T) {
	var clone, dist string
	if os.Getenv(sandboxEnv) == "" {
		requirePrograms(t, "goreleaser", "go-licenses", "syft", "helm", "git")
		clone = commitWorkingTree(t)
		mustOutput(t, inDir(clone, "goreleaser", "check"))
		_, err := output(releaseCommand(t, clone, "022"))
		wantError(t, err, "CHANGELOG.md has no dated section")

		writeFile(t, clone+"/CHANGELOG.md", "## ["+testVersion+"] - 2020-01-01\n", 0o644)
		chart := clone + "/deploy/helm/jocko/Chart.yaml"
		writeFile(t, chart, regexp.MustCompile(`(?m)^(version|appVersion): .*`).
			ReplaceAllString(readFile(t, chart), "$1: "+testVersion), 0o644)
		commitAndTag(t, clone)
		_, err = output(releaseCommand(t, clone, "022"))
		wantError(t, err, "Version in internal/node/build.go is not "+testVersion)

		source := clone + "/internal/node/build.go"
		writeFile(t, source, regexp.MustCompile(`const Version = .*`).
			ReplaceAllString(readFile(t, source), `const Version = "`+testVersion+`"`), 0o644)
		commitAndTag(t, clone)
		mustOutput(t, releaseCommand(t, clone, "022"))
		dist = clone + "/dist"
	}

	t.Run("archive", func(t *testing.T) { checkArchive(t, clone, dist) })
	t.Run("make package", func(t *testing.T) { checkLocalPackage(t, clone, dist) })
	t.Run("chart", func(t *testing.T) {
		dir := t.TempDir()
		run(t, clone+"/deploy/packaging/package-chart", "example.com/team/jocko", testVersion, dir)
		manifests := run(t, "helm", "template", dir+"/jocko-"+testVersion+".tgz", "--set=clusterSecret.existingSecret=secret")
		if !strings.Contains(manifests, "example.com/team/jocko:"+testVersion) || strings.Contains(manifests, "localhost/jocko") {
			t.Errorf("the published chart does not use the published image:\n%s", manifests)
		}
	})
	t.Run("reproducible", func(t *testing.T) {
		other := t.TempDir()
		run(t, "sh", "-c", `umask 077 && git clone -q "$0" "$1"`, clone, other)
		release := releaseCommand(t, other, "077")
		release.Env = append(release.Environ(), "TZ=Asia/Tokyo")
		mustOutput(t, release)
		if a, b := readFile(t, dist+"/SHA256SUMS"), readFile(t, other+"/dist/SHA256SUMS"); a != b {
			t.Errorf("two builds of one commit differ:\n%s\n%s", a, b)
		}
	})
	for _, format := range []packageFormat{
		{"deb", "dpkg --install", "dpkg --install", "dpkg --purge jocko"},
		// The RPM database of a Debian machine does not list the dependencies.
		{"rpm", "rpm --install --nodeps", "rpm --upgrade --replacepkgs --nodeps", "rpm --erase jocko"},
	} {
		t.Run(format.extension, func(t *testing.T) {
			requirePrograms(t, strings.Fields(format.install)[0])
			dir, ok := inNamespaces(t, func(dir string) {
				run(t, "cp", onlyFile(t, dist+"/*."+format.extension), dir+"/package")
			})
			if ok {
				checkPackage(t, format, dir+"/package")
			}
		})
	}
}

func TestWorkflows(t *testing.T) {
	requirePrograms(t, "actionlint")
	mustOutput(t, inDir("..", "actionlint"))
}

func TestImageAndArchivesUseSameGo(t *testing.T) {
	want := "golang:" + strings.TrimSpace(readFile(t, "../.go-version"))
	if from := instruction(t, "FROM"); !slices.Contains(from, want) {
		t.Errorf("the Dockerfile builds with %q, want %s", from, want)
	}
}

func TestSetModulePath(t *testing.T) {
	requirePrograms(t, "git", "perl")
	const path = "example.com/Team/broker"
	clone := commitWorkingTree(t)
	old := strings.TrimSpace(mustOutput(t, inDir(clone, "go", "list", "-m")))
	_, err := output(exec.Command(clone+"/tools/set-module-path", "https://"+path))
	wantError(t, err, "is not a module path")
	run(t, clone+"/tools/set-module-path", path)

	if files, _ := output(inDir(clone, "git", "grep", "-lF", old)); files != "" {
		t.Errorf("these files still have the old path:\n%s", files)
	}
	if files := mustOutput(t, inDir(clone, "gofmt", "-l", ".")); files != "" {
		t.Errorf("these files are not formatted:\n%s", files)
	}
	for file := range strings.FieldsSeq(mustOutput(t, inDir(clone, "git", "ls-files", "go.mod", "*/go.mod"))) {
		mustOutput(t, inDir(filepath.Join(clone, filepath.Dir(file)), "go", "mod", "tidy", "-diff"))
	}
	mustOutput(t, inDir(clone, "go", "run", path+"/cmd/jocko", "version"))
}

func inDir(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	return cmd
}

func onlyFile(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) != 1 {
		t.Fatalf("%s matches %q, want one file: %v", pattern, names, err)
	}
	return names[0]
}

// commitWorkingTree copies the working tree to a new repository with a tagged commit, and returns its directory.
func commitWorkingTree(t *testing.T) string {
	dir := t.TempDir()
	mustOutput(t, inDir("..", "bash", "-o", "pipefail", "-c",
		`git ls-files -z -co --exclude-standard | tar cf - --null --ignore-failed-read -T - | tar xf - -C "$0"`, dir))
	run(t, "git", "init", "-q", dir)
	run(t, "git", "-C", dir, "remote", "add", "origin", "https://example.com/jocko/jocko.git")
	commitAndTag(t, dir)
	return dir
}

func commitAndTag(t *testing.T, dir string) {
	for _, args := range []string{"add -A", "commit -qm release", "tag -f v" + testVersion} {
		cmd := inDir(dir, "git", strings.Fields("-c user.name=test -c user.email=test@example.com "+args)...)
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
		mustOutput(t, cmd)
	}
}

// releaseCommand returns the command of make dist, restricted to this machine's platform.
func releaseCommand(t *testing.T, clone, umask string) *exec.Cmd {
	config := documents(t, "../.goreleaser.yaml")[0]
	at(t, config, "builds", 0).(map[string]any)["targets"] = []string{"linux_" + runtime.GOARCH}
	text, err := yaml.Marshal(config)
	must(t, err)
	file := filepath.Join(t.TempDir(), "goreleaser.yaml")
	writeFile(t, file, string(text), 0o644)
	return inDir(clone, "sh", "-c", `umask $0 && exec goreleaser release --clean --config "$1"`, umask, file)
}

func checkArchive(t *testing.T, clone, dist string) {
	if out := mustOutput(t, inDir(dist, "sha256sum", "--check", "SHA256SUMS")); strings.Count(out, ": OK") != 3 {
		t.Errorf("want checksums of an archive, a deb and an rpm, got:\n%s", out)
	}
	if sums := readFile(t, dist+"/SHA256SUMS"); strings.Contains(sums, "~") {
		t.Errorf("GitHub would rename a file:\n%s", sums)
	}
	dir := t.TempDir()
	name := "jocko_" + testVersion + "_linux_" + runtime.GOARCH
	run(t, "tar", "xzf", dist+"/"+name+".tar.gz", "-C", dir)
	dir = filepath.Join(dir, name)
	for _, file := range []string{
		"LICENSE", "README.md", "docs/manual/deploy.md", "man/jocko-server.1.gz", "completions/jocko.zsh",
		"config/small.properties", "systemd/jocko.service", "monitoring/alerts.yml", "helm/jocko/templates/_helpers.tpl",
	} {
		if readFile(t, filepath.Join(dir, file)) == "" {
			t.Errorf("%s is empty", file)
		}
	}
	commit := run(t, "git", "-C", clone, "rev-parse", "HEAD")[:7]
	if out := run(t, dir+"/jocko", "version"); !strings.Contains(out, testVersion) || !strings.Contains(out, commit) {
		t.Errorf("jocko version printed %q, want %s and commit %s", out, testVersion, commit)
	}

	// The binary's build information lists the linked modules independently of the script that writes the notices.
	notices := readFile(t, dir+"/THIRD_PARTY_NOTICES.txt")
	modules := regexp.MustCompile(`(?m)^\tdep\t(\S+)`).FindAllStringSubmatch(run(t, "go", "version", "-m", dir+"/jocko"), -1)
	if len(modules) < 20 {
		t.Errorf("found only %d modules in the binary", len(modules))
	}
	sbom := readFile(t, dist+"/"+name+".tar.gz.spdx.json")
	for _, module := range modules {
		if !strings.Contains(sbom, `"`+module[1]+`"`) {
			t.Errorf("the SBOM omits %s", module[1])
		}
		if !strings.Contains(notices, "=\n"+module[1]+"/") {
			t.Errorf("the notices omit %s", module[1])
		}
	}
	for what, text := range map[string]string{
		"the console's licenses":   readFile(t, "../internal/tool/console/assets/THIRD_PARTY_LICENSES.txt"),
		"the standard library":     "The Go standard library",
		"the text of the MPL":      "Mozilla Public License, version 2.0",
		"a NOTICE file":            "github.com/prometheus/common/NOTICE",
		"a module only on Windows": "github.com/inconshreveable/mousetrap/",
	} {
		if !strings.Contains(notices, text) {
			t.Errorf("the notices omit %s", what)
		}
	}
}

// checkLocalPackage checks that make package builds the files of the release in dist, without the release tools.
func checkLocalPackage(t *testing.T, clone, dist string) {
	requirePrograms(t, "make", "dpkg")
	other := t.TempDir()
	run(t, "sh", "-c", `umask 077 && git clone -q "$0" "$1"`, clone, other)
	build := inDir(other, "make", "package")
	build.Env = append(os.Environ(), "PATH="+strings.TrimSpace(run(t, "go", "env", "GOROOT"))+"/bin:/usr/bin:/bin")
	mustOutput(t, build)
	onlyFile(t, other+"/dist/*.rpm")

	// The release's archive has no entries for directories.
	const selectFiles = ` | awk '/^-/ { print $1, $2, $NF }' | sort`
	for pattern, list := range map[string]string{"*.tar.gz": "tar --numeric-owner -tvf", "*.deb": "dpkg --contents"} {
		got := run(t, "sh", "-c", list+` "$0"`+selectFiles, onlyFile(t, other+"/dist/"+pattern))
		want := run(t, "sh", "-c", list+` "$0"`+selectFiles, onlyFile(t, dist+"/"+pattern))
		if got != want || !strings.Contains(got, "/jocko\n") {
			t.Errorf("%s has the files\n%s\nwant those of the release:\n%s", pattern, got, want)
		}
	}
}

// packageFormat has the commands of a package manager.
type packageFormat struct{ extension, install, upgrade, remove string }

// checkPackage installs, upgrades and removes a package in an overlay of this machine's root file system.
func checkPackage(t *testing.T, format packageFormat, file string) {
	const root = "/run/root"
	for _, dir := range []string{root, "/run/upper", "/run/work"} {
		must(t, os.Mkdir(dir, 0o755))
	}
	must(t, syscall.Mount("overlay", root, "overlay", 0, "lowerdir=/,upperdir=/run/upper,workdir=/run/work"))
	for _, dir := range []string{"/dev", "/proc"} {
		must(t, syscall.Mount(dir, root+dir, "", syscall.MS_BIND|syscall.MS_REC, ""))
	}
	must(t, syscall.Mount("tmpfs", root+"/run", "tmpfs", 0, ""))
	// Hide this machine's own Jocko files, and the dpkg settings with which container images exclude manual pages.
	for _, dir := range []string{"/var/lib/jocko", "/etc/jocko", "/etc/dpkg/dpkg.cfg.d"} {
		must(t, os.RemoveAll(root+dir))
	}
	shell := func(script string) string { t.Helper(); return run(t, "chroot", root, "sh", "-ec", script) }
	inside := "/run/jocko." + format.extension
	run(t, "cp", file, root+inside)

	// The scripts find a running systemd, whose systemctl only records its arguments.
	shell(`mkdir -p /run/systemd/system; rm -f /usr/bin/systemctl; : >/run/systemctl.log
		printf '#!/bin/sh\necho "$@" >>/run/systemctl.log\n' >/usr/bin/systemctl; chmod +x /usr/bin/systemctl`)
	controlsService := func() bool { return strings.Contains(readFile(t, root+"/run/systemctl.log"), "jocko") }

	// id reports a user that is not in /etc/passwd, as it does while a unit with DynamicUser= runs.
	shell(`mv /usr/bin/id /usr/bin/id.real; printf '#!/bin/sh\necho 61184\n' >/usr/bin/id; chmod +x /usr/bin/id`)
	_, err := output(exec.Command("chroot", root, "sh", "-c", format.install+" "+inside))
	wantError(t, err, "jocko is a dynamic user")
	shell("mv /usr/bin/id.real /usr/bin/id")

	shell(format.install + " " + inside)
	shell(`cd /usr/share; for f in man/man1/jocko.1.gz bash-completion/completions/jocko zsh/*/_jocko \
		jocko/config/large.properties doc/jocko/THIRD_PARTY_NOTICES.txt doc/jocko/docs/reference/errors.md; do test -s $f || { echo no $f; exit 1; }; done`)
	secret := readFile(t, root+"/etc/jocko/cluster.secret")
	if got := shell("stat -c '%U:%G %a' /etc/jocko/cluster.secret"); got != "root:jocko 640\n" || len(secret) < 43 {
		t.Errorf("the secret has %d bytes and permissions %q", len(secret), got)
	}

	jocko := cli(func(args ...string) *exec.Cmd {
		return exec.Command("chroot", append([]string{root, "/usr/bin/jocko"}, args...)...)
	})
	serve := func() *process {
		p := startUnit(t, root, "/usr/lib/systemd/system/jocko.service")
		eventually(t, func() error {
			if p.exited() {
				t.Fatalf("the service exited: %v", p.err)
			}
			_, err := output(jocko("health"))
			return err
		})
		return p
	}
	service := serve()
	mustOutput(t, jocko("topic", "create", "orders", "--timeout=1m"))
	jocko.produce(t, "orders", "standalone")
	service.stop(t)

	// An upgrade keeps the configuration and the secret, and repairs a secret that only root can read.
	shell(`printf 'JOCKO_CLUSTER_BOOTSTRAP_EXPECT=1\n' >>/etc/jocko/jocko.env
		sed -i 's/^#cluster.secret.file/cluster.secret.file/' /etc/jocko/server.properties
		chown root:root /etc/jocko/cluster.secret; chmod 600 /etc/jocko/cluster.secret`)
	service = startUnit(t, root, "/usr/lib/systemd/system/jocko.service")
	eventually(t, func() error {
		if log := readFile(t, service.log); !service.exited() || !strings.Contains(log, "cluster.secret: permission denied") {
			return fmt.Errorf("the service did not fail on an unreadable secret:\n%s", log)
		}
		return nil
	})
	shell(format.upgrade + " " + inside)
	if readFile(t, root+"/etc/jocko/cluster.secret") != secret {
		t.Error("the upgrade changed the secret")
	}
	service = serve()
	if log := readFile(t, service.log); !strings.Contains(log, "inter-node listeners started") {
		t.Errorf("the upgrade lost the cluster configuration:\n%s", log)
	}
	jocko.produce(t, "orders", "cluster")
	jocko.wantRecords(t, "orders", "standalone", "cluster")
	service.stop(t)
	if controlsService() {
		t.Error("the installation or the upgrade started or stopped the service")
	}

	shell(format.remove)
	shell("test ! -e /usr/bin/jocko; test -s /etc/jocko/cluster.secret; test -d /var/lib/jocko/orders-0")
	if !controlsService() {
		t.Error("the removal did not stop the service")
	}
}

// startUnit runs a unit's command below root with the unit's user, environment file and directories. It does not apply
// the sandboxing options.
func startUnit(t *testing.T, root, file string) *process {
	unit := make(map[string]string)
	for line := range strings.Lines(readFile(t, root+file)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		unit[key] = strings.ReplaceAll(value, "%S", "/var/lib")
	}
	run(t, "chroot", root, "install", "-d", "-o", unit["User"], "-g", unit["Group"], "-m", unit["StateDirectoryMode"],
		"/var/lib/"+unit["StateDirectory"])
	cmd := exec.Command("chroot", "--userspec="+unit["User"]+":"+unit["Group"], root, "/bin/sh", "-ec",
		"umask "+unit["UMask"]+"; cd "+unit["WorkingDirectory"]+"; exec "+unit["ExecStart"])
	lines := strings.Split(readFile(t, root+strings.TrimPrefix(unit["EnvironmentFile"], "-")), "\n")
	cmd.Env = append(slices.DeleteFunc(lines, func(l string) bool { return l == "" || l[0] == '#' }), "PATH=/usr/bin")
	return start(t, cmd)
}
