package bucket_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// cloud is an S3 server and a container's credentials endpoint in virtual time. The keys of the role last an hour, and are numbered.
type cloud struct {
	t           *testing.T
	home        string
	host        *virtualnet.Host
	credentials bucket.Credentials

	mu           sync.Mutex
	roleRequests int
	isRoleDown   bool
	isDenied     bool
	lastKeyID    string
}

func withCloud(t *testing.T, test func(c *cloud)) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "") // which restores the value afterwards
			os.Unsetenv(name)
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:9000/role")
	synctest.Test(t, func(t *testing.T) {
		c := &cloud{t: t, home: home, host: virtualnet.New().Host("127.0.0.1")}
		listener, err := c.host.Listen("tcp", "127.0.0.1:9000")
		must(t, err)
		server := &http.Server{Handler: c}
		go func() { _ = server.Serve(listener) }()
		defer server.Close()
		test(c)
	})
}

var signedKeyID = regexp.MustCompile(`Credential=([^/]+)/`)

func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case r.URL.Path == "/role" && c.isRoleDown:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.URL.Path == "/role":
		c.roleRequests++
		fmt.Fprintf(w, `{"AccessKeyId": "role-%d", "SecretAccessKey": "s", "Expiration": %q}`, c.roleRequests, time.Now().Add(time.Hour).Format(time.RFC3339))
	case c.isDenied:
		respondWith(http.StatusForbidden, "application/xml", "<Error><Code>AccessDenied</Code></Error>")(w, r)
	default:
		c.lastKeyID = signedKeyID.FindStringSubmatch(r.Header.Get("Authorization"))[1]
		confirmUpload(w, r)
	}
}

func (c *cloud) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// write replaces a file in ~/.aws.
func (c *cloud) write(name, text string) {
	must(c.t, os.MkdirAll(filepath.Join(c.home, ".aws"), 0o700))
	must(c.t, os.WriteFile(filepath.Join(c.home, ".aws", name), []byte(text), 0o600))
}

// expect uploads an object with a new store. want is the ID of the key that signs the request, or a part of the error.
func (c *cloud) expect(want string) {
	c.t.Helper()
	store, err := bucket.Open("s3://backups?region=r&endpoint=http://127.0.0.1:9000", bucket.Options{Dial: c.host.Dial, Credentials: &c.credentials})
	must(c.t, err)
	defer store.Close()
	err = put(c.t, store, "key", nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && c.lastKeyID != want || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2")) {
		c.t.Errorf("want %q, but the last key is %q, and the error is: %v", want, c.lastKeyID, err)
	}
}

func TestStoresShareTheRoleAndOutlastItsEndpoint(t *testing.T) {
	withCloud(t, func(c *cloud) {
		c.expect("role-1")
		c.change(func() { c.isDenied = true })
		for range 10 {
			c.expect("AccessDenied")
		}
		c.change(func() { c.isDenied, c.isRoleDown = false, true })
		for range 11 {
			c.expect("role-1")
			time.Sleep(5 * time.Minute)
		}
		time.Sleep(10 * time.Minute)
		c.expect("cannot write to bucket backups: the container's credentials endpoint has supplied no credentials for the role: 503")
		c.change(func() { c.isRoleDown = false })
		time.Sleep(time.Minute)
		c.expect("role-2")
	})
}

func TestIdentityIsTheConfiguredOneOrAnError(t *testing.T) {
	const keys = "aws_access_key_id = own\naws_secret_access_key = hunter2\n"
	type setup struct{ env, credentials, config, want string }
	setups := map[string]setup{
		"nothing":                    {"", "", "", "role-1"},
		"only a region":              {"", "[other]\n" + keys, "[default]\nregion = r\ns3 =\n  max_bandwidth = 1", "role-1"},
		"files turned off":           {"AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, "[default]\n" + keys, "", "role-1"},
		"default profile":            {"", "[default]\n" + keys, "", "own"},
		"saved by Notepad":           {"", "\ufeff[default]\r\n" + strings.ReplaceAll(keys, "\n", "\r\n"), "", "own"},
		"named profile":              {"AWS_PROFILE=backup", "[default]\naws_access_key_id = other", "[profile backup]\n" + keys, "own"},
		"variables before a profile": {"AWS_ACCESS_KEY_ID=variable AWS_SECRET_ACCESS_KEY=hunter2 AWS_PROFILE=missing", "", "", "variable"},

		"upper case":           {"", "[default]\nAWS_ACCESS_KEY_ID=own\nAWS_SECRET_ACCESS_KEY=s", "", "own"},
		"older variable":       {"AWS_DEFAULT_PROFILE=backup", "[backup]\n" + keys, "", "own"},
		"empty profile name":   {"AWS_PROFILE=", "", "", "AWS_PROFILE is empty"},
		"aws login":            {"", "", "[default]\nlogin_session = arn", "login_session is not supported"},
		"empty ID":             {"AWS_SECRET_ACCESS_KEY=hunter2", "", "", "only one of AWS_ACCESS_KEY_ID and"},
		"empty secret":         {"AWS_ACCESS_KEY_ID=variable", "", "", "only one of AWS_ACCESS_KEY_ID and"},
		"mistyped profile":     {"AWS_PROFILE=bakup", "[backup]\n" + keys, "", "has credentials for the AWS profile bakup"},
		"missing file":         {"AWS_SHARED_CREDENTIALS_FILE=missing", "", "", "cannot read the AWS profiles"},
		"missing config":       {"AWS_CONFIG_FILE=missing", "", "", "cannot read the AWS profiles"},
		"forgotten header":     {"", keys, "", "add the line [default]"},
		"malformed line":       {"", "[default]\naws_secret_access_key hunter2", "", "neither a [section] nor"},
		"empty keys":           {"", "[default]\naws_access_key_id =\naws_secret_access_key =", "", "its credentials are empty"},
		"half a key":           {"", "[default]\naws_secret_access_key = hunter2", "", "is missing"},
		"role of a profile":    {"", "[base]\n" + keys, "[default]\nrole_arn = arn\nsource_profile = base", "role_arn is not supported"},
		"role beside its keys": {"", "[default]\n" + keys, "[default]\nrole_arn = arn\nsource_profile = default", "role_arn is not supported"},
		"role without a token": {"AWS_ROLE_ARN=arn", "", "", "AWS_WEB_IDENTITY_TOKEN_FILE is not"},
		"expired sign-on":      {"", "", "[default]\nsso_start_url = u\nsso_account_id = 1\nsso_role_name = r", "aws sso login"},
	}
	if runtime.GOOS != "windows" {
		const process = "[default]\ncredential_process = "
		setups["process"] = setup{"", "", process + `echo '{"Version": 1, "AccessKeyId": "printed", "SecretAccessKey": "s"}'`, "printed"}
		setups["failed process"] = setup{"", "", process + "echo locked, password=hunter2 >&2 && false", `exit status 1, with the message "locked`}
		setups["chatty process"] = setup{"", "", process + "echo hunter2", "has not printed credentials"}
	}
	for name, s := range setups {
		t.Run(name, func(t *testing.T) {
			withCloud(t, func(c *cloud) {
				for variable := range strings.FieldsSeq(s.env) {
					name, value, _ := strings.Cut(variable, "=")
					c.t.Setenv(name, value)
				}
				c.write("credentials", s.credentials)
				c.write("config", s.config)
				c.expect(s.want)
			})
		})
	}
}

func TestBrokenLinkIsNotAMissingProfile(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("links need a privilege on Windows")
	}
	withCloud(t, func(c *cloud) {
		c.write("config", "")
		must(c.t, os.Symlink("unmounted", filepath.Join(c.home, ".aws", "credentials")))
		c.expect("cannot read the AWS profiles")
	})
}

func TestChangedProfileAppliesAtOnceAndNeverBecomesTheRole(t *testing.T) {
	withCloud(t, func(c *cloud) {
		for _, id := range []string{"first", "second"} {
			c.write("credentials", "[default]\naws_secret_access_key = s\naws_access_key_id = "+id)
			c.expect(id)
			c.write("credentials", "")
			c.expect(id)
			must(c.t, os.RemoveAll(filepath.Join(c.home, ".aws")))
			time.Sleep(time.Hour)
			c.expect(id)
		}
		c.change(func() { c.isDenied = true })
		c.expect("has used old credentials, because there are no new ones: neither")
	})
}
