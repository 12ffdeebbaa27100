package certs

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// keywords are the attribute types that RFC 2253 names.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O",
	"2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

var stringTags = []int{
	asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagT61String, asn1.TagIA5String, asn1.TagGeneralString,
	asn1.TagBMPString,
}

func isString(v asn1.RawValue) bool {
	return v.Class == asn1.ClassUniversal && !v.IsCompound && slices.Contains(stringTags, v.Tag)
}

// attributeSET is a relative distinguished name. Package asn1 requires the suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// DistinguishedName formats a DER-encoded name, such as x509.Certificate.RawSubject, as Java 17's X500Principal.getName
// does, which is how Kafka's ACLs name it. pkix.Name.String differs in order and escaping. It fails if der is not an
// ASN.1 sequence of attribute sets.
func DistinguishedName(der []byte) (string, error) {
	var names []attributeSET
	if _, err := asn1.Unmarshal(der, &names); err != nil {
		return "", fmt.Errorf("invalid distinguished name: %w", err)
	}
	var b strings.Builder
	for i, name := range slices.Backward(names) {
		if i < len(names)-1 {
			b.WriteByte(',')
		}
		for j, a := range name {
			if j > 0 {
				b.WriteByte('+')
			}
			switch keyword, ok := keywords[a.Type.String()]; {
			case !ok:
				fmt.Fprintf(&b, "%s=#%x", a.Type, a.Value.FullBytes)
			case !isString(a.Value):
				fmt.Fprintf(&b, "%s=#%x", keyword, a.Value.FullBytes)
			default:
				b.WriteString(keyword + "=")
				writeValue(&b, string(a.Value.Bytes)) // Java decodes every string type as UTF-8
			}
		}
	}
	return b.String(), nil
}

// writeValue escapes an attribute value.
func writeValue(b *strings.Builder, value string) {
	const padding = " \r"
	start, end := len(value)-len(strings.TrimLeft(value, padding)), len(strings.TrimRight(value, padding))
	for i, r := range value {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case i < start || i >= end || strings.ContainsRune(`,=+<>#;"\`, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
}
