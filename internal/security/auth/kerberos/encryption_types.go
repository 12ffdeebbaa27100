package kerberos

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
)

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
