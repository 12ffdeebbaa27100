package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sort"
	"strings"

	"github.com/jcmturner/gokrb5/v8/keytab"
)

// readKeytab returns the keys of one principal from a keytab file, with the highest key version first. As in Java, a later
// entry precedes an earlier one of the same version. It omits the keys whose encryption type is not permitted, and fails if no key remains.
func readKeytab(path string, principal Principal, cfg *krb5Config) (_ *keytab.Keytab, err error) {
	defer recoverFromMalformed("the keytab "+path, &err)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the keytab: %w", err)
	}
	all, own := keytab.New(), keytab.New()
	if all.Unmarshal(data) != nil { // The library's error can quote the whole file, including its keys.
		return nil, fmt.Errorf("%s is not a keytab, or is empty or truncated", path)
	}
	var others []string
	var typeError error
	for _, entry := range slices.Backward(all.Entries) {
		owner := Principal{entry.Principal.Components, entry.Principal.Realm}
		if !owner.equalFold(principal) {
			others = append(others, owner.String())
			continue
		}
		if err := cfg.checkEncryptionType(entry.Key.KeyType); err != nil {
			typeError = err
			continue
		}
		entry.Principal.Components, entry.Principal.Realm = principal.Components, principal.Realm
		own.Entries = append(own.Entries, entry)
	}
	switch {
	case len(own.Entries) > 0:
		sort.SliceStable(own.Entries, func(i, j int) bool { return own.Entries[i].KVNO > own.Entries[j].KVNO })
		return own, nil
	case typeError != nil:
		return nil, fmt.Errorf("the keytab %s has no usable key for %s: %w", path, principal, typeError)
	}
	slices.Sort(others)
	return nil, fmt.Errorf("the keytab %s has no key for %s; it has keys for %s", path, principal,
		cmp.Or(strings.Join(slices.Compact(others), ", "), "no principal"))
}

// listKeyVersions returns the distinct key versions in a result of readKeytab, with the highest first.
func listKeyVersions(keys *keytab.Keytab) (versions []int) {
	for _, entry := range keys.Entries {
		versions = append(versions, int(entry.KVNO))
	}
	return slices.Compact(versions)
}

// trimFilePrefix removes the type from the name of a keytab or a ticket cache, as in FILE:/etc/kafka.keytab.
func trimFilePrefix(name string) string {
	for _, prefix := range []string{"FILE:", "WRFILE:", "file://", "file:"} {
		if path, ok := strings.CutPrefix(name, prefix); ok {
			return path
		}
	}
	return name
}
