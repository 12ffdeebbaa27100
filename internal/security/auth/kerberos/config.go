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

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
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

// findKeytab returns the path of the keytab with the given name or, if that is "", of default_keytab_name.
func (c *krb5Config) findKeytab(name string) (string, error) {
	if name = cmp.Or(name, c.profile.first("libdefaults default_keytab_name")); name == "" {
		return "", errors.New("the Krb5LoginModule has no option keyTab, and krb5.conf sets no default_keytab_name")
	}
	return trimFilePrefix(name), nil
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

// encryptionType describes an encryption type that the library implements.
type encryptionType struct {
	id int32
	// names has the standard name first, and then the aliases and families that permitted_enctypes may use.
	names  []string
	isWeak bool // deprecated by RFC 8429
}

// encryptionTypes is in the order in which a client requests the types from a KDC.
var encryptionTypes = []encryptionType{
	{etypeID.AES256_CTS_HMAC_SHA1_96, []string{"aes256-cts-hmac-sha1-96", "aes256-cts", "aes256-sha1", "aes-sha1", "aes"}, false},
	{etypeID.AES256_CTS_HMAC_SHA384_192, []string{"aes256-cts-hmac-sha384-192", "aes256-sha2", "aes-sha2", "aes"}, false},
	{etypeID.AES128_CTS_HMAC_SHA1_96, []string{"aes128-cts-hmac-sha1-96", "aes128-cts", "aes128-sha1", "aes-sha1", "aes"}, false},
	{etypeID.AES128_CTS_HMAC_SHA256_128, []string{"aes128-cts-hmac-sha256-128", "aes128-sha2", "aes-sha2", "aes"}, false},
	{etypeID.DES3_CBC_SHA1_KD, []string{"des3-cbc-sha1", "des3-hmac-sha1", "des3-cbc-sha1-kd", "des3"}, true},
	{etypeID.RC4_HMAC, []string{"rc4-hmac", "arcfour-hmac", "arcfour-hmac-md5", "rc4"}, true},
}

// findEncryptionType also returns a description, with only a name, for a type that the library lacks.
func findEncryptionType(id int32) (t encryptionType, isSupported bool) {
	i := slices.IndexFunc(encryptionTypes, func(t encryptionType) bool { return t.id == id })
	if i < 0 {
		return encryptionType{id: id, names: []string{"number " + strconv.Itoa(int(id))}}, false
	}
	return encryptionTypes[i], true
}

func isWeak(id int32) bool {
	t, _ := findEncryptionType(id)
	return t.isWeak
}

// parseEncryptionTypes returns the supported types among those of permitted_enctypes, in the order of encryptionTypes. As in MIT
// Kerberos, DEFAULT stands for all types, and a minus sign before a name removes the type.
func parseEncryptionTypes(list string) (ids []int32) {
	words := strings.Fields(strings.ToLower(strings.ReplaceAll(list, ",", " ")))
	for _, t := range encryptionTypes {
		isListed := len(words) == 0
		for _, word := range words {
			if name := strings.TrimLeft(word, "+-"); name == "default" || slices.Contains(t.names, name) {
				isListed = word[0] != '-'
			}
		}
		if isListed {
			ids = append(ids, t.id)
		}
	}
	return ids
}

// checkEncryptionType returns an error unless a long-term key, or a ticket that is encrypted with one, may have the type.
func (c *krb5Config) checkEncryptionType(id int32) error {
	t, isSupported := findEncryptionType(id)
	switch {
	case slices.Contains(c.permitted, id):
		return nil
	case !isSupported:
		return fmt.Errorf("the encryption type %s is not supported: use AES", t.names[0])
	case t.isWeak && !c.isEnabled("allow_weak_crypto", false):
		return fmt.Errorf("the encryption type %s is weak: use AES, or set allow_weak_crypto in krb5.conf", t.names[0])
	}
	return fmt.Errorf("the encryption type %s is not among the permitted_enctypes of krb5.conf", t.names[0])
}

// checkSessionKeyType returns an error unless the key of a login may have the type. The weak types sign their messages in an
// older format (RFC 1964, RFC 4757), which the library lacks.
func (c *krb5Config) checkSessionKeyType(id int32) error {
	if t, _ := findEncryptionType(id); t.isWeak {
		return fmt.Errorf("the encryption type %s is weak, and a session key must use AES", t.names[0])
	}
	return c.checkEncryptionType(id)
}
