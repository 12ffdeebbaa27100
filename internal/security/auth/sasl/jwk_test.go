package sasl

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"maps"
	"net/url"
	"reflect"
	"strings"
	"testing"
)

func TestOddJWKSEntries(t *testing.T) {
	rsaKey, _ := rsa.GenerateKey(rand.Reader, 2048)
	ecKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	point, _ := ecKey.PublicKey.Bytes()
	signed := func(b []byte) string { return base64.StdEncoding.EncodeToString(append([]byte{0}, b...)) }
	type members = map[string]any
	for _, tc := range []struct {
		odd     members
		skipped string
	}{
		{members{"x5t": "00ff==", "x5t#S256": "AA", "x5c": []string{"AA=="}, "x5u": ":"}, ""},
		{members{"n": signed(rsaKey.N.Bytes()), "e": "AAEAAQ=="}, ""},
		{members{"alg": "SHA256withRSA", "key_ops": []string{"sign", "verify"}, "use": nil}, ""},
		{members{"kty": "EC", "crv": "P-256", "x": signed(point[1:33]), "y": signed(point[33:])}, ""},
		{members{"kty": "EC", "crv": "P-256", "x": "AQ", "y": "AQ"}, "not on curve"},
		{members{"kty": "OKP", "crv": "Ed448"}, "not supported"},
		{members{"kty": "OKP", "crv": "Ed25519"}, "x is missing"},
		{members{"use": "enc"}, "instead of sig"},
		{members{"key_ops": []string{"encrypt"}}, "key_ops"},
		{members{"alg": "RSA-OAEP"}, "for encryption"},
		{members{"d": "AQ"}, "private key"},
		{members{"e": "AQ"}, "too small"},
		{members{"e": 3}, "cannot unmarshal"},
	} {
		usual := members{"kty": "RSA", "kid": "usual", "n": encode(rsaKey.N.Bytes()), "e": "AQAB"}
		odd := maps.Clone(usual)
		odd["kid"] = "odd"
		maps.Copy(odd, tc.odd)
		var log bytes.Buffer
		s := &keySet{url: &url.URL{Scheme: "file"}, Options: Options{
			Logger:   slog.New(slog.NewTextHandler(&log, nil)),
			ReadFile: func(string) ([]byte, error) { return json.Marshal(members{"keys": []any{odd, usual}}) },
		}}
		for range 2 {
			if err := s.refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		want := []any{&rsaKey.PublicKey}
		if tc.skipped != "" {
			want = nil
		} else if odd["kty"] == "EC" {
			want = []any{&ecKey.PublicKey}
		}
		if got := s.findCached("odd", "RS256"); !reflect.DeepEqual(got, want) {
			t.Errorf("%v: got the keys %v, want %v", tc.odd, got, want)
		}
		if strings.Count(log.String(), `kid \"odd`) != 1-len(want) || !strings.Contains(log.String(), tc.skipped) {
			t.Errorf("%v: logged %s", tc.odd, &log)
		}
	}
}
