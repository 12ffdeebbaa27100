package keystore

import (
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"
)

// Object identifiers of RFC 7292 and RFC 9579.
const (
	oidData           = "1.2.840.113549.1.7.1"
	oidEncryptedData  = "1.2.840.113549.1.7.6"
	oidKeyBag         = "1.2.840.113549.1.12.10.1.1"
	oidShroudedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertBag        = "1.2.840.113549.1.12.10.1.3"
	oidSecretBag      = "1.2.840.113549.1.12.10.1.5"
	oidFriendlyName   = "1.2.840.113549.1.9.20"
	oidLocalKeyID     = "1.2.840.113549.1.9.21"
	oidPBMAC1         = "1.2.840.113549.1.5.14"

	// oidJavaTrusted is the attribute with which Java marks a trusted certificate entry.
	oidJavaTrusted = "2.16.840.1.113894.746875.1.1"
)

var errInvalidPKCS12 = errors.New("truncated, or not a PKCS12 file: convert a DER certificate with " +
	"'openssl x509 -inform DER', and another store with 'keytool -importkeystore -deststoretype PKCS12'")

// bag is an entry of a PKCS12 file.
type bag struct {
	kind         string
	content      value
	alias, keyID string
	trusted      bool
}

func parsePKCS12(data []byte, password string) (*Store, error) {
	bags, err := readBags(data, password)
	if err != nil {
		return nil, err
	}
	s := &Store{Format: PKCS12}
	var keyBags, certificateBags []bag
	for i, b := range bags {
		name := fmt.Sprint("entry ", i+1)
		if b.alias != "" {
			name = nameEntry(b.alias)
		}
		switch b.kind {
		case oidKeyBag, oidShroudedKeyBag:
			s.Keys = append(s.Keys, newKey(name, b.alias, b.content.encoded))
			keyBags = append(keyBags, b)
		case oidCertBag:
			s.Certificates = append(s.Certificates, &Certificate{Name: name, DER: b.content.at(1).octets(), Trusted: b.trusted})
			certificateBags = append(certificateBags, b)
		case oidSecretBag:
			s.skip(name, secretKeyReason)
		default:
			s.skip(name, "neither a certificate nor a private key")
		}
	}
	for i, key := range keyBags {
		s.Keys[i].Certificates = s.Certificates
		if own := findCertificate(key, certificateBags); own >= 0 {
			s.Certificates[own].Trusted = true
			s.Keys[i].Certificates = slices.Concat(s.Certificates[own:own+1], s.Certificates)
		}
	}
	return s, nil
}

// findCertificate returns the index of a key's own certificate, or -1.
func findCertificate(key bag, certificates []bag) int {
	if i := slices.IndexFunc(certificates, func(c bag) bool { return key.keyID != "" && c.keyID == key.keyID }); i >= 0 {
		return i
	}
	return slices.IndexFunc(certificates, func(c bag) bool { return key.alias != "" && c.alias == key.alias })
}

func readBags(data []byte, password string) (bags []bag, err error) {
	file := parseBER(data)
	authSafe, mac := file.at(1), file.at(2)
	content := authSafe.at(1).octets()
	safes := parseBER(content)
	if authSafe.kind() != oidData || !safes.exists() {
		return nil, errInvalidPKCS12
	}
	if mac.exists() && password != "" {
		if err := verifyMAC(mac, content, password); err != nil {
			return nil, err
		}
	}
	for _, safe := range safes.children {
		var plain []byte
		switch safe.kind() {
		case oidData:
			plain = safe.at(1).octets()
		case oidEncryptedData:
			info := safe.at(1, 0, 1)
			if plain, err = decrypt(info.at(1), info.at(2).octets(), password); err != nil {
				return nil, err
			}
		}
		list := parseBER(plain)
		if !list.exists() {
			return nil, errInvalidPKCS12
		}
		for _, v := range list.children {
			bags = append(bags, parseBag(v))
		}
	}
	return bags, nil
}

func parseBag(v value) bag {
	b := bag{kind: v.kind(), content: v.at(1, 0)}
	for _, attribute := range v.at(2).children {
		switch attribute.kind() {
		case oidFriendlyName:
			b.alias = decodeUTF16(attribute.at(1, 0).octets())
		case oidLocalKeyID:
			b.keyID = string(attribute.at(1, 0).octets())
		case oidJavaTrusted:
			b.trusted = true
		}
	}
	return b
}

func verifyMAC(macData value, content []byte, password string) error {
	algorithm, want := macData.at(0, 0), macData.at(0, 1).octets()
	digest, pbmac1 := algorithm, algorithm.kind() == oidPBMAC1
	if pbmac1 {
		digest = algorithm.at(1, 1)
	}
	newHash := hashes[digest.kind()]
	if newHash == nil {
		return newAlgorithmError(digest)
	}
	var key []byte
	if pbmac1 {
		var err error
		if key, err = derivePBKDF2(algorithm.at(1, 0), password, newHash().Size()); err != nil {
			return err
		}
	} else {
		d, err := newDerivation(password, macData.at(1), macData.at(2))
		if err != nil {
			return err
		}
		key = d.derivePKCS12(newHash, purposeMAC, newHash().Size())
	}
	mac := hmac.New(newHash, key)
	mac.Write(content)
	if !hmac.Equal(mac.Sum(nil), want) {
		return ErrPassword
	}
	return nil
}

func encodeUTF16(text string) (encoded []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = binary.BigEndian.AppendUint16(encoded, unit)
	}
	return encoded
}

func decodeUTF16(encoded []byte) string {
	units := make([]uint16, len(encoded)/2)
	for i := range units {
		units[i] = binary.BigEndian.Uint16(encoded[2*i:])
	}
	return string(utf16.Decode(units))
}
