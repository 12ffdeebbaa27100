package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// DefaultConfigFile is the krb5.conf that applies unless a config or the variable KRB5_CONFIG names another.
const DefaultConfigFile = "/etc/krb5.conf"

// defaultClockSkew is the default of clockskew in MIT Kerberos, Java and Active Directory.
const defaultClockSkew = 5 * time.Minute

// krb5Config is the contents of krb5.conf.
type krb5Config struct {
	profile      profile
	defaultRealm string // "" if the file sets none
	clockSkew    time.Duration
	// permitted lists the encryption types that keys and tickets may have, in the order of encryptionTypes. It has weak types
	// only if the file sets allow_weak_crypto.
	permitted []int32
}

// loadConfig reads krb5.conf from path or, if that is "", from the files in KRB5_CONFIG or from DefaultConfigFile. If
// DefaultConfigFile is missing, the defaults apply. As in MIT Kerberos, only one of the files in KRB5_CONFIG must exist.
func loadConfig(path string) (*krb5Config, error) {
	paths := []string{path}
	if path == "" {
		listed := filepath.SplitList(os.Getenv("KRB5_CONFIG"))
		paths = slices.DeleteFunc(slices.Clone(listed), isMissing)
		switch {
		case len(listed) > 0 && len(paths) == 0:
			return nil, fmt.Errorf("the variable KRB5_CONFIG names no existing file: %s", os.Getenv("KRB5_CONFIG"))
		case len(listed) == 0 && !isMissing(DefaultConfigFile):
			paths = []string{DefaultConfigFile}
		}
	}
	p := make(profile)
	for _, path := range paths {
		if err := p.readFile(path, 0); err != nil {
			return nil, fmt.Errorf("reading krb5.conf: %w", err)
		}
	}
	c := &krb5Config{profile: p, defaultRealm: p.first("libdefaults default_realm"), clockSkew: defaultClockSkew}
	c.permitted = parseEncryptionTypes(p.first("libdefaults permitted_enctypes"))
	if !c.isEnabled("allow_weak_crypto", false) {
		c.permitted = slices.DeleteFunc(c.permitted, isWeak)
	}
	if text := p.first("libdefaults clockskew"); text != "" {
		if _, err := strconv.Atoi(text); err == nil {
			text += "s"
		}
		var err error
		if c.clockSkew, err = time.ParseDuration(text); err != nil || c.clockSkew <= 0 {
			return nil, fmt.Errorf("clockskew in krb5.conf is %s, but must be a positive number of seconds", text)
		}
	}
	return c, nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// findKeytab returns the path of the keytab with the given name. If that is "", it tries default_keytab_name and then, as Java does,
// krb5.keytab in the home directory.
func (c *krb5Config) findKeytab(name string) (string, error) {
	if name = cmp.Or(name, c.profile.first("libdefaults default_keytab_name")); name != "" {
		return trimFilePrefix(name), nil
	}
	home, err := os.UserHomeDir()
	if path := filepath.Join(home, "krb5.keytab"); err == nil && !isMissing(path) {
		return path, nil
	}
	return "", errors.New("the Krb5LoginModule has no option keyTab, and krb5.conf sets no default_keytab_name")
}

// realmOfHost returns the realm of the most specific entry for a host in the section domain_realm, or "". As in MIT Kerberos and Java,
// an entry without a leading dot also covers the hosts below it.
func (c *krb5Config) realmOfHost(host string) string {
	realm := c.profile.first("domain_realm " + host)
	for _, domain, ok := strings.Cut(host, "."); ok && realm == ""; _, domain, ok = strings.Cut(domain, ".") {
		realm = cmp.Or(c.profile.first("domain_realm ."+domain), c.profile.first("domain_realm "+domain))
	}
	return realm
}

// isEnabled returns a Boolean setting of the section libdefaults.
func (c *krb5Config) isEnabled(name string, byDefault bool) bool {
	value := strings.ToLower(c.profile.first("libdefaults " + name))
	if value == "" {
		return byDefault
	}
	return slices.Contains([]string{"true", "t", "yes", "y", "on", "1"}, value)
}
