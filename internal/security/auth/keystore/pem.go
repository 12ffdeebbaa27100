package keystore

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const pemStart = "--BEGIN"

var (
	// pemBlock matches a block with any line structure. Package pem requires line breaks, which the continuation lines
	// of a properties file remove.
	pemBlock  = regexp.MustCompile(`(?s)--BEGIN *([A-Z0-9 .#]{1,64}?) *--+(.*?)--+END[^-]*--`)
	pemHeader = regexp.MustCompile(`.*:.*`)
)

// parsePEM rejects a truncated block, which indicates a file that is still being written.
func parsePEM(data []byte) (*Store, error) {
	blocks := pemBlock.FindAllSubmatch(data, -1)
	if len(blocks) != bytes.Count(data, []byte(pemStart)) {
		return nil, errors.New("incomplete PEM block")
	}
	s := &Store{Format: PEM}
	for i, block := range blocks {
		label, body := string(block[1]), string(block[2])
		name := fmt.Sprintf("block %d (%s)", i+1, label)
		lines := strings.Fields(pemHeader.ReplaceAllString(body, ""))
		der, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.Join(lines, ""), "="))
		switch {
		case strings.Contains(body, "DEK-Info:"):
			s.skip(name, "legacy PEM encryption is not supported: "+convertKeyHint)
		case err != nil:
			s.skip(name, "invalid base64: export it again")
		case strings.HasSuffix(label, "CERTIFICATE"):
			s.addPEMCertificate(name, der)
		case strings.HasSuffix(label, "PRIVATE KEY"):
			s.Keys = append(s.Keys, newKey(name, "", der))
		case label != "EC PARAMETERS": // they repeat a part of the key
			s.skip(name, "neither a certificate nor a private key")
		}
	}
	for i := range s.Keys {
		s.Keys[i].Certificates = s.Certificates
	}
	return s, nil
}

// addPEMCertificate adds a certificate that OpenSSL's trust settings may follow.
func (s *Store) addPEMCertificate(name string, data []byte) {
	der := parseBER(data).encoded
	settings := parseBER(data[len(der):])
	if slices.ContainsFunc(settings.children, func(v value) bool { return v.tag == tagContext0 }) {
		s.skip(name, "marked as rejected: to use it anyway, convert it with 'openssl x509'")
		return
	}
	s.Certificates = append(s.Certificates, &Certificate{Name: name, DER: der, Trusted: true})
}
