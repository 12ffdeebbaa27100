package bucket

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/textfile"
)

// profileFiles are the two files in which AWS's tools keep their profiles.
type profileFiles struct{ credentials, config profileFile }

type profileFile struct {
	path    string
	isNamed bool // by a variable, as opposed to being the default
}

func findProfileFiles() profileFiles {
	find := func(variable, name string) profileFile {
		// Naming the null device is the usual way to ignore a file.
		if path := os.Getenv(variable); path != "" {
			return profileFile{path: path, isNamed: path != os.DevNull}
		}
		home, err := os.UserHomeDir()
		if err != nil {
			return profileFile{path: os.DevNull}
		}
		return profileFile{path: filepath.Join(home, ".aws", name)}
	}
	return profileFiles{find("AWS_SHARED_CREDENTIALS_FILE", "credentials"), find("AWS_CONFIG_FILE", "config")}
}

// readSection returns the settings of the first of the sections that the file has, or nil. Its errors do not quote the file.
func (f profileFile) readSection(names ...string) (map[string]string, error) {
	// A service often may not even enter its home directory, and then has no profiles. A broken link is a missing secret.
	if _, err := os.Lstat(f.path); err != nil && !f.isNamed {
		return nil, nil
	}
	text, err := textfile.Read(f.path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the AWS profiles: %w", err)
	}
	file, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true}, text)
	if err != nil {
		return nil, fmt.Errorf("%s has a line that is neither a [section] nor of the form name = value", f.path)
	}
	if file.Section(ini.DefaultSection).HasKey(keyIDSetting) {
		return nil, fmt.Errorf("%s has keys outside of a profile: add the line [default] before them", f.path)
	}
	for _, name := range names {
		if file.HasSection(name) {
			return file.Section(name).KeysHash(), nil
		}
	}
	return nil, nil
}

// The settings of a profile that select an identity. Those for single sign-on all begin with ssoPrefix.
const (
	keyIDSetting   = "aws_access_key_id"
	secretSetting  = "aws_secret_access_key"
	processSetting = "credential_process"
	ssoPrefix      = "sso_"
)

// unsupportedSettings select an identity in ways that Jocko lacks.
var unsupportedSettings = []string{"role_arn", "source_profile", "credential_source", "web_identity_token_file", "login_session"}

// A profile has its section from each file, with the credentials file first. A missing section is nil.
type profile struct {
	name     string
	sections []map[string]string
}

// readProfile returns the profile that AWS_PROFILE names, or else the default one. It returns nil if that profile selects no identity, unless
// isRequired is set or a variable shows that the operator wants to use a profile.
func (f profileFiles) readProfile(isRequired bool) (*profile, error) {
	selected := cmp.Or(os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"))
	if _, isSet := os.LookupEnv("AWS_PROFILE"); isSet && selected == "" {
		return nil, errors.New("AWS_PROFILE is empty: name a profile, or remove the variable")
	}
	p := &profile{name: cmp.Or(selected, "default")}
	namesInConfig := []string{"profile " + p.name}
	if p.name == "default" {
		namesInConfig = append(namesInConfig, p.name)
	}
	inCredentials, credentialsErr := f.credentials.readSection(p.name)
	inConfig, configErr := f.config.readSection(namesInConfig...)
	if err := cmp.Or(credentialsErr, configErr); err != nil {
		return nil, err
	}
	p.sections = []map[string]string{inCredentials, inConfig}
	switch {
	case slices.ContainsFunc([]string{keyIDSetting, secretSetting, processSetting, ssoPrefix}, p.has), slices.ContainsFunc(unsupportedSettings, p.has):
		return p, nil
	case isRequired, selected != "", f.credentials.isNamed:
		return nil, fmt.Errorf("neither %s nor %s has credentials for the AWS profile %s", f.credentials.path, f.config.path, p.name)
	}
	return nil, nil
}

// has reports whether the name of one of the profile's settings has the prefix. The setting may be empty.
func (p *profile) has(prefix string) bool {
	for _, section := range p.sections {
		for name := range section {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
	}
	return false
}

func (p *profile) requestKeys(ctx context.Context, transport http.RoundTripper) (credentials.Value, error) {
	// A role takes precedence over keys in the same profile, which are only the means to assume it.
	if i := slices.IndexFunc(unsupportedSettings, p.has); i >= 0 {
		return credentials.Value{}, fmt.Errorf("%s is not supported: select another profile with the line "+
			"`%s = aws configure export-credentials --profile %s`", unsupportedSettings[i], processSetting, p.name)
	}
	for _, section := range p.sections {
		if section[keyIDSetting] != "" || section[secretSetting] != "" {
			return newKeys(section[keyIDSetting], section[secretSetting], section["aws_session_token"], time.Time{})
		}
	}
	if p.has(ssoPrefix) {
		library := credentials.FileAWSCredentials{Profile: p.name}
		return library.RetrieveWithCredContext(&credentials.CredContext{Context: ctx, Client: &http.Client{Transport: transport}})
	}
	if command := cmp.Or(p.sections[0][processSetting], p.sections[1][processSetting]); command != "" {
		return runCredentialProcess(ctx, command)
	}
	return credentials.Value{}, errors.New("its credentials are empty")
}

func newKeys(id, secret, sessionToken string, expiry time.Time) (credentials.Value, error) {
	if id == "" || secret == "" {
		return credentials.Value{}, errors.New("its access key ID or its secret access key is missing")
	}
	return credentials.Value{
		AccessKeyID: id, SecretAccessKey: secret, SessionToken: sessionToken, Expiration: expiry, SignerType: credentials.SignatureV4,
	}, nil
}

// runCredentialProcess runs a profile's command in a shell, as AWS's library for Go does. The S3 library would run it without a deadline.
func runCredentialProcess(ctx context.Context, command string) (credentials.Value, error) {
	process := exec.CommandContext(ctx, "sh", "-c", command)
	if runtime.GOOS == "windows" {
		process = exec.CommandContext(ctx, "cmd.exe", "/C", command)
	}
	process.WaitDelay = time.Second // The command may start an agent that keeps the output open.
	output, err := process.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w, with the message %.300q", err, redact.Text(strings.TrimSpace(string(exit.Stderr))))
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return credentials.Value{}, fmt.Errorf("its %s has failed: %w", processSetting, cmp.Or(context.Cause(ctx), err))
	}
	var printed struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	if json.Unmarshal(output, &printed) != nil {
		return credentials.Value{}, fmt.Errorf("its %s has not printed credentials as JSON", processSetting)
	}
	return newKeys(printed.AccessKeyID, printed.SecretAccessKey, printed.SessionToken, printed.Expiration)
}
