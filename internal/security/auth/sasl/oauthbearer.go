package sasl

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

// jwtValidator implements OAUTHBEARER (RFC 7628) for signed JWTs (KIP-768).
type jwtValidator struct {
	keys         *keySet
	expected     jwt.Expected
	subjectClaim string
	groupsClaim  groupsClaim
	clockSkew    time.Duration
	now          func() time.Time
}

func newJWTValidator(ctx context.Context, cfg config.Scoped, options map[string]string, o Options) (*jwtValidator, error) {
	v := &jwtValidator{
		expected: jwt.Expected{
			Issuer: config.OAuthExpectedIssuer.In(cfg), AnyAudience: config.OAuthExpectedAudience.In(cfg),
		},
		subjectClaim: config.OAuthSubClaimName.In(cfg), now: o.Now,
		clockSkew: time.Duration(config.OAuthClockSkewSeconds.In(cfg)) * time.Second,
	}
	var err error
	if v.groupsClaim, err = newGroupsClaim(cfg); err != nil {
		return nil, err
	}
	const missing = "%s is required for OAUTHBEARER, unless %s is true"
	switch class := config.OAuthJWTValidatorClass.In(cfg); {
	case config.OAuthJWKSEndpointURL.In(cfg) == "":
		return nil, fmt.Errorf("%s is required for OAUTHBEARER: unsigned tokens are never accepted",
			config.OAuthJWKSEndpointURL.Name)
	case v.expected.Issuer == "" && !config.OAuthAllowUnverifiedIssuer.In(cfg):
		return nil, fmt.Errorf(missing, config.OAuthExpectedIssuer.Name, config.OAuthAllowUnverifiedIssuer.Name)
	case len(v.expected.AnyAudience) == 0 && !config.OAuthAllowUnverifiedAudience.In(cfg):
		return nil, fmt.Errorf(missing, config.OAuthExpectedAudience.Name, config.OAuthAllowUnverifiedAudience.Name)
	case v.subjectClaim == "":
		return nil, fmt.Errorf("%s is empty", cfg.NameOf(config.OAuthSubClaimName.Key))
	case class != config.OAuthJWTValidatorClass.Default && class != kafkaSecurity+"oauthbearer.BrokerJwtValidator":
		return nil, fmt.Errorf("%s: Java classes cannot be loaded: remove the key to validate tokens against the JWKS",
			cfg.NameOf(config.OAuthJWTValidatorClass.Key))
	}
	// As in Kafka, the login module's ssl.* options configure the connection to the JWKS endpoint.
	secure, err := certs.NewClient(config.Map(options), certs.LogTo(o.Logger))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.NameOf(config.SASLJAASConfig.Key), err)
	}
	if v.keys, err = loadKeySet(ctx, cfg, secure.Transport(o.Dial), o); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.NameOf(config.OAuthJWKSEndpointURL.Key), redact.Error(err))
	}
	return v, nil
}

var (
	// initialResponse matches the client's message (RFC 7628, section 3.1). Extensions (KIP-342) are ignored.
	initialResponse = regexp.MustCompile(`^n,(?:a=([^,]+))?,((?:\x01[A-Za-z]+=[^\x01]+)*)\x01\x01$`)
	saslName        = strings.NewReplacer("=2C", ",", "=3D", "=")
)

// maxMessageBytes limits an OAUTHBEARER message. It leaves room for JWTs with hundreds of groups.
const maxMessageBytes = 64 << 10

// invalidToken is the error challenge for every rejected token.
const invalidToken = `{"status":"invalid_token"}`

func (v *jwtValidator) Next(ctx context.Context, _ Credentials, message []byte) Step {
	if len(message) > maxMessageBytes {
		return reject("", "message too large", "")
	}
	m := initialResponse.FindStringSubmatch(string(message))
	if m == nil {
		return reject("", "malformed message", "")
	}
	_, credentials, _ := strings.Cut(m[2], "\x01auth=")
	credentials, _, _ = strings.Cut(credentials, "\x01")
	scheme, token, _ := strings.Cut(credentials, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return reject("", "message has no bearer token", "")
	}
	identity, err := v.validate(ctx, strings.TrimLeft(token, " "))
	subject := identity.Principal.Name
	if err != nil {
		step := reject(subject, err.Error(), invalidToken)
		step.Challenge = []byte(invalidToken)
		return step
	}
	if id := saslName.Replace(m[1]); id != "" && id != subject {
		return reject(subject, "authorization ID differs from the token's subject", fmt.Sprintf(
			"Authentication failed: Client requested an authorization id (%.256s) that is different from the token's principal name (%.256s)",
			id, subject))
	}
	return Step{Identity: &identity}
}

// signatureAlgorithms excludes "none" and the HMAC algorithms, with which a public key could serve as the secret.
var signatureAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

// validate verifies a token's signature and claims. The principal is set whenever the signature is valid. Errors do
// not quote the token.
func (v *jwtValidator) validate(ctx context.Context, text string) (id Identity, err error) {
	token, err := jwt.ParseSigned(text, signatureAlgorithms)
	if err != nil {
		return id, errors.New("token is not a JWT with a public-key signature")
	}
	keys := v.keys.find(ctx, token.Headers[0].KeyID, token.Headers[0].Algorithm)
	if len(keys) == 0 {
		return id, errors.New("token's signing key is not in the JWKS, or has another alg there")
	}
	var claims jwt.Claims
	var all map[string]any
	for _, key := range keys {
		if err = token.Claims(key, &claims, &all); err == nil {
			break
		}
	}
	if err != nil {
		return id, errors.New("token has an invalid signature or malformed claims")
	}
	subject, _ := all[v.subjectClaim].(string)
	if subject = config.TrimSpace(subject); subject == "" {
		return id, fmt.Errorf("token has no %s claim", v.subjectClaim)
	}
	id.Principal = userPrincipal(subject)
	if claims.Expiry == nil || claims.IssuedAt == nil {
		return id, errors.New("token has no exp or no iat claim")
	}
	switch err := claims.ValidateWithLeeway(v.expected.WithTime(v.now()), v.clockSkew); {
	case err == nil:
		id.Expires = claims.Expiry.Time()
		id.Groups, err = v.groupsClaim.extractGroups(all)
		return id, err
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return id, fmt.Errorf("token's issuer %q is not the expected one", claims.Issuer)
	case errors.Is(err, jwt.ErrInvalidAudience):
		return id, fmt.Errorf("token's audience %q is not an expected one", claims.Audience)
	case errors.Is(err, jwt.ErrExpired):
		return id, errors.New("token has expired")
	}
	return id, errors.New("token is not valid yet")
}
