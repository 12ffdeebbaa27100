package provider

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

var environ = []string{"APP_A=a=1", "APP_NESTED=${env:OTHER}", "OTHER=hidden", "XAPP_A=hidden"}

// declareProviders returns restricted providers, and their unrestricted twins whose names start with "any".
func declareProviders(t *testing.T) (values config.Map, root string) {
	root = t.TempDir()
	err := errors.Join(
		os.MkdirAll(root+"/ok/..data", 0o700), os.Mkdir(root+"/ok2", 0o700),
		os.WriteFile(root+"/ok/p", []byte("a=é\\é\\u00e9\nb:c"), 0o600),
		os.WriteFile(root+"/ok/..data/key", []byte("text\n"), 0o600),
		os.WriteFile(root+"/ok2/p", []byte("a=hidden"), 0o600),
		os.Symlink("..data/key", root+"/ok/key"), // as Kubernetes mounts a Secret
		os.Symlink("../ok2", root+"/ok/out"))
	if err != nil {
		t.Fatal(err)
	}
	values = config.Map{
		"config.providers": "env, file,dir,anyenv,anyfile,anydir,classless",
		"config.providers.env.param.allowlist.pattern": "APP_.*",
		"config.providers.file.param.allowed.paths":    filepath.Join(root, "ok"),
		"config.providers.dir.param.allowed.paths":     filepath.Join(root, "ok"),
	}
	for name, class := range map[string]string{"env": "EnvVar", "file": "File", "dir": "Directory"} {
		class = "org.apache.kafka.common.config.provider." + class + "ConfigProvider"
		values["config.providers."+name+".class"] = class
		values["config.providers.any"+name+".class"] = class
	}
	return values, root
}

func TestReferences(t *testing.T) {
	values, root := declareProviders(t)
	providers, err := New(values, environ)
	if err != nil {
		t.Fatal(err)
	}
	const fails = "error"
	for _, c := range []struct{ value, static, dynamic string }{
		{"${a} $env:A", "${a} $env:A", "${a} $env:A"},
		{"${env:APP_A}", "a=1", "a=1"},
		{"${env:APP_NESTED}", "${env:OTHER}", "${env:OTHER}"},
		{"${file:ROOT/ok/p:a}", "ééé", "ééé"},
		{"${dir:ROOT/ok:key}", "text", "text"},
		{"<${env:APP_A}${file:ROOT/ok/p:b}>", "<a=1c>", fails},
		{"${anyenv:OTHER}", "hidden", fails},
		{"${anyfile:ROOT/ok2/p:a}", "hidden", fails},
		{"${anydir:ROOT/ok2:p}", "a=hidden", fails},
		{"${evn:APP_A}", fails, "${evn:APP_A}"},
		{"${classless:a}", fails, "${classless:a}"},
		{"${env:APP_MISSING}", fails, fails},
		{"${env:OTHER}", fails, fails},
		{"${env:XAPP_A}", fails, fails},
		{"${env:path:APP_A}", fails, fails},
		{"${file:a}", fails, fails},
		{"${file:ROOT/ok/p:missing}", fails, fails},
		{"${file:ROOT/ok2/p:a}", fails, fails},
		{"${file:ROOT/ok/../ok2/p:a}", fails, fails},
		{"${file:ROOT/ok/out/p:a}", fails, fails},
		{"${dir:ROOT/ok/out:p}", fails, fails},
		{"${anydir:ROOT/ok:../ok2/p}", fails, fails},
		{"${anydir:/dev:zero}", fails, fails},
	} {
		check := func(kind, got string, err error, want string) {
			if err != nil && !strings.Contains(err.Error(), "hidden") {
				got = fails
			}
			if strings.TrimSpace(got) != want {
				t.Errorf("%s %s: got %q, %v; want %q", kind, c.value, got, err, want)
			}
		}
		values["key"] = strings.ReplaceAll(c.value, "ROOT", root)
		resolved, err := Resolve(values, environ)
		check("static", resolved["key"], err, c.static)
		got, err := providers.ResolveDynamic(values["key"])
		check("dynamic", got, err, c.dynamic)
	}
}

func TestInvalidDeclarations(t *testing.T) {
	valid, _ := declareProviders(t)
	for key, value := range map[string]string{
		"config.providers.classless.class":             "io.example.VaultConfigProvider",
		"config.providers.unlisted.class":              fileClass,
		"config.providers.anyfile.param.allowed.path":  "/",
		"config.providers.anyenv.param.allowed.paths":  "/",
		"config.providers.file.param.allowed.paths":    ".",
		"config.providers.dir.param.allowed.paths":     "/does/not/exist",
		"config.providers.env.param.allowlist.pattern": "(",
	} {
		values := maps.Clone(valid)
		values[key] = value
		if _, err := New(values, nil); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s=%s: got %v", key, value, err)
		}
	}
}

func TestWithoutProviders(t *testing.T) {
	if got, err := Resolve(config.Map{"password": "x${a:b}"}, environ); err != nil || got["password"] != "x${a:b}" {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := Resolve(config.Map{"password": "${env:APP_A}"}, environ); err == nil {
		t.Error("a reference became a password")
	}
}
