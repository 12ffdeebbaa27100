package bucket

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// parameters has the query parameters of an S3 URL. A parameter that the URL lacks is empty. None of them is a secret.
//
// Package redact and the Helm chart's validate.yaml also list their names.
type parameters struct {
	endpoint, region string
	addressing       string
	checksum         string
	// sse is the value of the header x-amz-server-side-encryption. kmsKeyID is set only with sseKMS.
	sse, kmsKeyID string
}

const parameterNames = "endpoint, region, addressing, checksum, sse and sse-kms-key-id"

// The values of the parameters addressing, checksum and sse.
const (
	addressingPath    = "path"
	addressingVirtual = "virtual"

	checksumCRC32 = "crc32"
	checksumMD5   = "md5"
	checksumNone  = "none"

	sseS3  = "AES256"
	sseKMS = "aws:kms"
)

// validKMSKeyID matches the ID, the alias or the ARN of a key, and an empty text.
var validKMSKeyID = regexp.MustCompile(`^[\w:/.-]*$`)

// parseParameters fails with a SettingsError. That error quotes no part of the query, which may hold a secret by mistake.
func parseParameters(rawQuery string) (parameters, error) {
	query, err := url.ParseQuery(rawQuery)
	take := func(name string) string {
		defer query.Del(name)
		return query.Get(name)
	}
	p := parameters{
		endpoint: take("endpoint"), region: take("region"), addressing: take("addressing"), checksum: take("checksum"),
		sse: take("sse"), kmsKeyID: take("sse-kms-key-id"),
	}
	isUnsetOrOneOf := func(value string, choices ...string) bool { return value == "" || slices.Contains(choices, value) }
	switch {
	case err != nil, len(query) > 0, strings.Contains(p.endpoint, "@"):
		return p, settingsErrorf("the URL's only query parameters are %s; for credentials, %s", parameterNames, credentialAdvice)
	case !isUnsetOrOneOf(p.addressing, addressingPath, addressingVirtual):
		return p, settingsErrorf("the URL's parameter addressing must be %s or %s", addressingPath, addressingVirtual)
	case !isUnsetOrOneOf(p.checksum, checksumCRC32, checksumMD5, checksumNone):
		return p, settingsErrorf("the URL's parameter checksum must be %s, %s or %s", checksumCRC32, checksumMD5, checksumNone)
	case !isUnsetOrOneOf(p.sse, sseS3, sseKMS):
		return p, settingsErrorf("the URL's parameter sse must be %s or %s", sseS3, sseKMS)
	case p.kmsKeyID != "" && p.sse != sseKMS:
		return p, settingsErrorf("the URL's parameter sse-kms-key-id needs sse=%s", sseKMS)
	case !validKMSKeyID.MatchString(p.kmsKeyID):
		return p, settingsErrorf("the URL's parameter sse-kms-key-id must be the ID, the alias or the ARN of a key")
	}
	return p, nil
}
