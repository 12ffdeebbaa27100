package sasl

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// jwk has the members of a key (RFC 7517) that verification needs. Package jose also validates certificates and
// thumbprints, which providers often get wrong and Kafka does not use.
type jwk struct {
	Kid, Kty, Use, Alg, Crv string
	N, E, X, Y, D           string
	Operations              []string `json:"key_ops"`
}

// parseJWK fails for anything but a public signature key. The result has a key ID even then.
func parseJWK(text []byte) (key jose.JSONWebKey, err error) {
	var k jwk
	err = json.Unmarshal(text, &k)
	key.KeyID = k.Kid
	isSignatureAlgorithm := slices.Contains(signatureAlgorithms, jose.SignatureAlgorithm(k.Alg))
	switch {
	case err != nil:
		return key, err
	case k.Use != "" && k.Use != "sig":
		return key, fmt.Errorf("its use is %q instead of sig", k.Use)
	case k.Operations != nil && !slices.Contains(k.Operations, "verify"):
		return key, errors.New("its key_ops do not include verify")
	case k.Alg == "RSA1_5" || strings.HasPrefix(k.Alg, "RSA-OAEP") || strings.HasPrefix(k.Alg, "ECDH"):
		return key, fmt.Errorf("its alg %q is for encryption", k.Alg)
	case k.D != "":
		return key, errors.New("it includes the private key: replace it, and publish only the public part")
	case isSignatureAlgorithm: // another name, such as RSA or SHA256withRSA, restricts nothing
		key.Algorithm = k.Alg
	}
	key.Key, err = k.publicKey()
	return key, err
}

var curves = map[string]elliptic.Curve{"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521()}

// minModulusBits is the least that package rsa verifies with.
const minModulusBits = 1024

func (k jwk) publicKey() (any, error) {
	switch curve := curves[k.Crv]; {
	case k.Kty == "RSA":
		n, e := new(big.Int).SetBytes(decodeMember(k.N)), new(big.Int).SetBytes(decodeMember(k.E))
		if n.BitLen() < minModulusBits || e.BitLen() < 2 || e.BitLen() > 31 {
			return nil, errors.New("n or e is missing, invalid or too small")
		}
		return &rsa.PublicKey{N: n, E: int(e.Int64())}, nil
	case k.Kty == "EC" && curve != nil:
		const uncompressed = 4
		size := (curve.Params().BitSize + 7) / 8
		return ecdsa.ParseUncompressedPublicKey(curve, slices.Concat([]byte{uncompressed}, decodeCoordinate(k.X, size), decodeCoordinate(k.Y, size)))
	case k.Kty == "OKP" && k.Crv == "Ed25519":
		x := decodeMember(k.X)
		if len(x) != ed25519.PublicKeySize {
			return nil, errors.New("x is missing or invalid")
		}
		// Package jose checks the point.
		var checked jose.JSONWebKey
		err := checked.UnmarshalJSON(fmt.Appendf(nil, `{"kty":"OKP","crv":"Ed25519","x":%q}`, base64.RawURLEncoding.EncodeToString(x)))
		return checked.Key, err
	}
	return nil, fmt.Errorf("type %q is not supported: sign with RSA, P-256, P-384, P-521 or Ed25519", strings.TrimSpace(k.Kty+" "+k.Crv))
}

var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "")

// decodeMember accepts both base64 alphabets, with or without padding. It returns nil for anything else.
func decodeMember(text string) []byte {
	data, err := base64.RawURLEncoding.DecodeString(toBase64URL.Replace(text))
	if err != nil {
		return nil
	}
	return data
}

// decodeCoordinate corrects the number of leading zeros, which Java's BigInteger changes.
func decodeCoordinate(text string, size int) []byte {
	digits := bytes.TrimLeft(decodeMember(text), "\x00")
	return append(make([]byte, max(0, size-len(digits))), digits...)
}
