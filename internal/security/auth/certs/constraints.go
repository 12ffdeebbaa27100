package certs

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Forms of a GeneralName (RFC 5280, section 4.2.1.6).
const (
	formEmail     = 1
	formDNS       = 2
	formDirectory = 4
	formURI       = 6
	formIP        = 7
)

// canonicalName returns a form of a distinguished name that ignores string types, the case of ASCII letters and
// redundant spaces (RFC 5280, section 7.1). That of a subtree is a prefix of those of its names. It returns a
// malformed name with a prefix that no other has.
func canonicalName(der []byte) (canonical []byte) {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return append([]byte(malformedName), der...)
	}
	for _, name := range names {
		var attributes []string
		for _, a := range name {
			attributes = append(attributes, a.Type.String()+canonicalValue(a.Value))
		}
		slices.Sort(attributes)
		canonical = fmt.Appendf(canonical, "%q", attributes)
	}
	return canonical
}

const malformedName = "!"

// canonicalValue takes the bytes of a string as DistinguishedName does, so that equal principals have equal names.
func canonicalValue(v asn1.RawValue) string {
	if !isString(v) {
		return "#" + string(v.FullBytes)
	}
	text := bytes.Clone(v.Bytes)
	for i, b := range text {
		if 'A' <= b && b <= 'Z' {
			text[i] += 'a' - 'A'
		}
	}
	return "=" + strings.Join(strings.FieldsFunc(string(text), func(r rune) bool { return r == ' ' }), " ")
}

// nameConstraints is the extension of RFC 5280, section 4.2.1.10.
type nameConstraints struct {
	Permitted []subtree `asn1:"optional,tag:0"`
	Excluded  []subtree `asn1:"optional,tag:1"`
}

type subtree struct{ Base asn1.RawValue }

// checkNameConstraints enforces those name constraints of a chain that package x509 does not.
func checkNameConstraints(chain []*x509.Certificate) error {
	for i, ca := range chain {
		extension := findExtension(ca, oidNameConstraints)
		if extension.Id == nil {
			continue
		}
		for j, c := range chain[:i] {
			if j > 0 && bytes.Equal(canonicalName(c.RawSubject), canonicalName(c.RawIssuer)) {
				continue // the RFC exempts the certificate with which a CA changes its key
			}
			if err := checkNames(c, extension); err != nil {
				return fmt.Errorf("the name constraints of %q do not permit %q: %w", subjectOf(ca), subjectOf(c), err)
			}
		}
	}
	return nil
}

func checkNames(c *x509.Certificate, extension pkix.Extension) error {
	var constraints nameConstraints
	if _, err := asn1.Unmarshal(extension.Value, &constraints); err != nil {
		return err
	}
	var names []asn1.RawValue
	if alternative := findExtension(c, oidSubjectAltName); alternative.Id != nil {
		if _, err := asn1.Unmarshal(alternative.Value, &names); err != nil {
			return err
		}
	}
	if len(canonicalName(c.RawSubject)) > 0 {
		names = append(names, asn1.RawValue{Tag: formDirectory, Bytes: c.RawSubject})
	}
	for _, name := range names {
		permitted, excluded := selectBases(constraints.Permitted, name.Tag), selectBases(constraints.Excluded, name.Tag)
		if len(permitted)+len(excluded) == 0 {
			continue
		}
		switch name.Tag {
		case formEmail, formDNS, formURI, formIP: // package x509 has checked them
		case formDirectory:
			if !isPermitted(name.Bytes, permitted, excluded) {
				return errors.New("reissue it with a distinguished name in a permitted subtree")
			}
		default:
			if extension.Critical {
				return fmt.Errorf("its alternative name of type %d cannot be checked: reissue it without that name", name.Tag)
			}
		}
	}
	return nil
}

func selectBases(subtrees []subtree, form int) (bases [][]byte) {
	for _, s := range subtrees {
		if s.Base.Tag == form {
			bases = append(bases, s.Base.Bytes)
		}
	}
	return bases
}

// isPermitted reports whether a distinguished name satisfies constraints of its form.
func isPermitted(der []byte, permitted, excluded [][]byte) bool {
	name := canonicalName(der)
	contains := func(base []byte) bool { return bytes.HasPrefix(name, canonicalName(base)) }
	isMalformed := func(der []byte) bool { return bytes.HasPrefix(canonicalName(der), []byte(malformedName)) }
	if isMalformed(der) || slices.ContainsFunc(excluded, isMalformed) || slices.ContainsFunc(excluded, contains) {
		return false
	}
	return len(permitted) == 0 || slices.ContainsFunc(permitted, contains)
}
