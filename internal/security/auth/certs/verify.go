package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"time"
)

// verifier verifies a peer's certificates against a truststore. Package x509 builds and checks the chain, but from
// copies without the properties that it rejects and Java accepts. Signatures still cover the original bytes.
type verifier struct {
	roots   *x509.CertPool
	anchors map[*x509.Certificate]*x509.Certificate // from each copy in roots to its original
}

func newVerifier(trusted []*x509.Certificate) *verifier {
	v := &verifier{roots: x509.NewCertPool(), anchors: make(map[*x509.Certificate]*x509.Certificate)}
	for _, c := range trusted {
		// As in Java and RFC 5280, a CA is trusted because it is in the truststore, whatever its dates and unknown extensions.
		anchor := adapt(c)
		anchor.NotBefore = time.Time{}
		anchor.NotAfter = time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC)
		anchor.UnhandledCriticalExtensions = nil
		v.roots.AddCert(anchor)
		v.anchors[anchor] = c
	}
	return v
}

// adapt returns a copy for package x509, which compares names byte by byte, and rejects a critical extension with a
// form of name that it does not know. checkNameConstraints handles those.
func adapt(c *x509.Certificate) *x509.Certificate {
	adapted := *c
	adapted.RawSubject = canonicalName(c.RawSubject)
	adapted.RawIssuer = canonicalName(c.RawIssuer)
	adapted.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions),
		func(id asn1.ObjectIdentifier) bool {
			return id.Equal(oidNameConstraints) || id.Equal(oidSubjectAltName)
		})
	return &adapted
}

var (
	oidEmailAddress = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	dnsName         = regexp.MustCompile(`^[[:alnum:]][[:alnum:]-]*(\.[[:alnum:]][[:alnum:]-]*)*$`)
)

// addSubjectNames lets the subject stand in for missing alternative names, as Java does for host names and for name
// constraints.
func addSubjectNames(leaf *x509.Certificate, host string) {
	name := leaf.Subject.CommonName
	if ip, err := netip.ParseAddr(name); err == nil {
		if host == "" && len(leaf.IPAddresses) == 0 { // it is constrained, but never identifies a host
			leaf.IPAddresses = []net.IP{ip.AsSlice()}
		}
	} else if len(leaf.DNSNames) == 0 && (dnsName.MatchString(name) || matchesHost(name, host)) {
		leaf.DNSNames = []string{name}
	}
	if len(leaf.EmailAddresses) == 0 {
		for _, attribute := range leaf.Subject.Names {
			if address, ok := attribute.Value.(string); ok && attribute.Type.Equal(oidEmailAddress) {
				leaf.EmailAddresses = append(leaf.EmailAddresses, address)
			}
		}
	}
	// Package x509 applies constraints only to a certificate with this extension.
	leaf.Extensions = append(slices.Clone(leaf.Extensions), pkix.Extension{Id: oidSubjectAltName})
}

func matchesHost(pattern, host string) bool {
	return (&x509.Certificate{DNSNames: []string{pattern}}).VerifyHostname(host) == nil
}

// verify returns the chain from presented[0] to a trusted certificate. It checks the host name unless that is empty.
// The error is a *tls.CertificateVerificationError.
func (v *verifier) verify(presented []*x509.Certificate, usage x509.ExtKeyUsage, host string) ([]*x509.Certificate, error) {
	leaf := adapt(presented[0])
	addSubjectNames(leaf, host)
	opt := x509.VerifyOptions{Roots: v.roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}, DNSName: host}
	originals := map[*x509.Certificate]*x509.Certificate{leaf: presented[0]}
	for _, c := range presented[1:] {
		intermediate := adapt(c)
		opt.Intermediates.AddCert(intermediate)
		originals[intermediate] = c
	}
	chains, err := leaf.Verify(opt)
	for _, chain := range chains {
		var restored []*x509.Certificate
		for _, c := range chain {
			restored = append(restored, cmp.Or(originals[c], v.anchors[c]))
		}
		if err = checkNameConstraints(restored); err == nil {
			return restored, nil
		}
	}
	return nil, &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: explainRejection(presented, err)}
}

// verifyClient is a listener's tls.Config.VerifyConnection, which also runs for resumed sessions. ClientAuth decides
// whether a certificate is required.
func (v *verifier) verifyClient(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	presented := state.PeerCertificates
	if _, err := v.verify(presented, x509.ExtKeyUsageClientAuth, ""); err != nil {
		return err
	}
	if err := checkClientUsage(presented[0]); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: explainRejection(presented, err)}
	}
	return nil
}

// clientUsages are the extensions, by OID, that Java checks in a client's certificate and package x509 ignores. The first
// bit of each permits authentication.
var clientUsages = map[string]struct{ extension, firstBit string }{
	"2.5.29.15":             {"keyUsage", "digitalSignature"},
	"2.16.840.1.113730.1.1": {"nsCertType", "client"},
}

func checkClientUsage(leaf *x509.Certificate) error {
	for _, e := range leaf.Extensions {
		usage, restricts := clientUsages[e.Id.String()]
		if !restricts {
			continue
		}
		var bits asn1.BitString
		if _, err := asn1.Unmarshal(e.Value, &bits); err != nil || bits.At(0) == 0 {
			return fmt.Errorf("its %s does not permit client authentication: reissue it with %q", usage.extension, usage.firstBit)
		}
	}
	return nil
}

// explainRejection adds the certificate's name and, for what Java would accept, the fix.
func explainRejection(presented []*x509.Certificate, err error) error {
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		for _, c := range presented {
			isRoot := slices.Equal(c.RawSubject, c.RawIssuer) // whose signature is never checked
			if algorithm := rejectedSignatures[c.SignatureAlgorithm]; algorithm != "" && !isRoot {
				return fmt.Errorf("%q is signed with %s: reissue it with SHA-256 and RSA or ECDSA", subjectOf(c), algorithm)
			}
		}
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.IncompatibleUsage {
		err = fmt.Errorf("%w: reissue it or its CA, since both must permit clientAuth for a client and serverAuth for a server", err)
	}
	if errors.As(err, new(x509.UnhandledCriticalExtension)) {
		err = fmt.Errorf("%w %v: reissue it without that", err, presented[0].UnhandledCriticalExtensions)
	}
	return fmt.Errorf("%.200q: %w", subjectOf(presented[0]), err)
}

var rejectedSignatures = map[x509.SignatureAlgorithm]string{
	x509.MD5WithRSA:                "MD5, which can be forged",
	x509.SHA1WithRSA:               "SHA-1, which can be forged",
	x509.ECDSAWithSHA1:             "SHA-1, which can be forged",
	x509.DSAWithSHA1:               "DSA",
	x509.DSAWithSHA256:             "DSA",
	x509.UnknownSignatureAlgorithm: "an unsupported algorithm, such as SHA-224, or RSA-PSS with a salt of another size than the digest",
}
