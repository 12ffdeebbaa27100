package certs

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"

	"software.sslmate.com/src/go-pkcs12"
)

const convertKeyHint = "convert the key with 'openssl pkcs8 -topk8 -v2 aes-256-cbc'"

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo (RFC 5958). certificate is any certificate.
//
// Package pkcs12 implements the schemes that OpenSSL and Java use, PBES2 with AES and PBE-SHA1-3DES, but exports them
// only for a whole PKCS12 file, so the key is wrapped in one.
func decryptPKCS8(der []byte, password string, certificate *x509.Certificate) (any, error) {
	if password == "" {
		return nil, errors.New("it is encrypted, but ssl.key.password is not set")
	}
	file, err := wrapInPKCS12(der, password, certificate)
	if err != nil {
		return nil, err
	}
	key, _, _, err := pkcs12.DecodeChain(file, password)
	if err != nil {
		return nil, fmt.Errorf("ssl.key.password is wrong or the algorithm is unsupported; in the latter case, %s (%w)", convertKeyHint, err)
	}
	return key, nil
}

// Object identifiers of RFC 7292 and RFC 8018.
var (
	oidData            = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidShroudedKeyBag  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertBag         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509Certificate = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBMAC1          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidPBKDF2          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidHMACWithSHA256  = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// wrapInPKCS12 returns a PKCS12 file (RFC 7292) with an encrypted key and a certificate. The decoder requires a MAC
// (RFC 9579), which protects nothing here: the file never leaves memory.
func wrapInPKCS12(encryptedKey []byte, password string, certificate *x509.Certificate) ([]byte, error) {
	var failure error
	encode := func(v any) []byte {
		der, err := asn1.Marshal(v)
		failure = errors.Join(failure, err)
		return der
	}
	sequence := func(fields ...any) asn1.RawValue { return asn1.RawValue{FullBytes: encode(fields)} }
	typed := func(id asn1.ObjectIdentifier, der []byte) asn1.RawValue {
		return sequence(id, asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der})
	}

	bags := sequence(typed(oidShroudedKeyBag, encryptedKey),
		typed(oidCertBag, typed(oidX509Certificate, encode(certificate.Raw)).FullBytes))
	content := sequence(typed(oidData, encode(bags.FullBytes))).FullBytes

	const iterations = 1
	salt := make([]byte, 16)
	macKey, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, macKey)
	mac.Write(content)
	hash := pkix.AlgorithmIdentifier{Algorithm: oidHMACWithSHA256}
	algorithm := sequence(oidPBMAC1, sequence(sequence(oidPBKDF2, sequence(salt, iterations, sha256.Size, hash)), hash))

	const version = 3
	file := sequence(version, typed(oidData, encode(content)), sequence(sequence(algorithm, mac.Sum(nil)), salt))
	return file.FullBytes, failure
}
