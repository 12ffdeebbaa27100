package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
)

var (
	oidSubjectAltName  = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidNameConstraints = asn1.ObjectIdentifier{2, 5, 29, 30}

	// descriptiveExtensions restrict nothing, so a certificate without them is trusted for no more than with them.
	descriptiveExtensions = []asn1.ObjectIdentifier{
		{2, 5, 29, 14},              // subject key identifier
		{2, 5, 29, 31},              // CRL distribution points
		{2, 5, 29, 32},              // certificate policies
		{2, 5, 29, 35},              // authority key identifier
		{1, 3, 6, 1, 5, 5, 7, 1, 1}, // authority information access
		oidSubjectAltName,
	}
)

// rawCertificate is the structure of a certificate (RFC 5280, section 4.1).
type rawCertificate struct {
	Body struct {
		Version                                           int `asn1:"optional,explicit,default:0,tag:0"`
		Serial, Algorithm, Issuer, Validity, Subject, Key asn1.RawValue

		IssuerID   asn1.BitString   `asn1:"optional,tag:1"`
		SubjectID  asn1.BitString   `asn1:"optional,tag:2"`
		Extensions []pkix.Extension `asn1:"optional,explicit,tag:3"`
	}
	Algorithm, Signature asn1.RawValue
}

// parseCertificate parses a certificate of a store. If package x509 rejects its serial number, its names or a
// descriptive extension, the result lacks their parsed forms and has no valid signature. Neither a trust anchor nor
// a certificate that is only sent needs them.
func parseCertificate(der []byte) (*x509.Certificate, error) {
	c, strictErr := x509.ParseCertificate(der)
	if strictErr == nil {
		return c, nil
	}
	var raw rawCertificate
	if _, err := asn1.Unmarshal(der, &raw); err != nil {
		return nil, strictErr
	}
	subject, issuer := raw.Body.Subject.FullBytes, raw.Body.Issuer.FullBytes
	emptyName := asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true}
	raw.Body.Subject = emptyName
	raw.Body.Issuer = emptyName
	raw.Body.Serial = asn1.RawValue{Tag: asn1.TagInteger, Bytes: []byte{1}}
	c, err := raw.parseWith(slices.DeleteFunc(raw.Body.Extensions, func(e pkix.Extension) bool {
		_, err := raw.parseWith([]pkix.Extension{e})
		return err != nil && slices.ContainsFunc(descriptiveExtensions, e.Id.Equal)
	}))
	if err != nil {
		name, _ := DistinguishedName(subject) // empty if it is malformed too
		return nil, fmt.Errorf("certificate %q: %w", name, err)
	}
	c.Raw = der
	c.RawSubject = subject
	c.RawIssuer = issuer
	return c, nil
}

func (raw rawCertificate) parseWith(extensions []pkix.Extension) (*x509.Certificate, error) {
	raw.Body.Extensions = extensions
	der, err := asn1.Marshal(raw)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// findExtension returns the zero value if the certificate has no such extension.
func findExtension(c *x509.Certificate, id asn1.ObjectIdentifier) pkix.Extension {
	for _, e := range c.Extensions {
		if e.Id.Equal(id) {
			return e
		}
	}
	return pkix.Extension{}
}
