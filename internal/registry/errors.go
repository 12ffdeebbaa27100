package registry

import (
	"fmt"
	"net/http"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// An errorCode is the error_code of Confluent's REST API. Its first three digits are the HTTP status.
type errorCode int

const (
	badRequest            errorCode = 400
	unauthorized          errorCode = 401
	forbidden             errorCode = 40301
	notFound              errorCode = 404
	subjectNotFound       errorCode = 40401
	versionNotFound       errorCode = 40402
	schemaNotFound        errorCode = 40403
	subjectSoftDeleted    errorCode = 40404
	subjectNotSoftDeleted errorCode = 40405
	versionSoftDeleted    errorCode = 40406
	versionNotSoftDeleted errorCode = 40407
	configNotFound        errorCode = 40408
	modeNotFound          errorCode = 40409
	methodNotAllowed      errorCode = 405
	incompatibleSchema    errorCode = 40901
	requestTooLarge       errorCode = 413
	invalidSchema         errorCode = 42201
	invalidVersion        errorCode = 42202
	invalidLevel          errorCode = 42203
	invalidMode           errorCode = 42204
	notPermitted          errorCode = 42205
	referenceExists       errorCode = 42206
	invalidSubject        errorCode = 42208
	schemaTooLarge        errorCode = 42209
	invalidRuleSet        errorCode = 42210
	storeError            errorCode = 50001
	timedOut              errorCode = 50002
	unavailable           errorCode = 503
)

// An apiError is the body of a failed request's response.
type apiError struct {
	Code    errorCode `json:"error_code"`
	Message string    `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

// maxMessageRunes bounds a message, which may quote what the client sent.
const maxMessageRunes = 8 << 10

func (c errorCode) errorf(format string, args ...any) *apiError {
	return &apiError{Code: c, Message: fmt.Sprintf("%.*s", maxMessageRunes, fmt.Sprintf(format, args...))}
}

func (e *apiError) response() *protocol.CallSchemaRegistryResponse {
	status := int(e.Code)
	if status > http.StatusNetworkAuthenticationRequired {
		status /= 100
	}
	return &protocol.CallSchemaRegistryResponse{Status: int16(status), Body: marshal(e)}
}

func newSubjectNotFound(subject string) error {
	return subjectNotFound.errorf("Subject '%s' not found.", subject)
}

func newVersionNotFound(number int32) error {
	return versionNotFound.errorf("Version %d not found.", number)
}

func newUnknownReference(r schema.Reference) error {
	return invalidSchema.errorf("Invalid schema: reference '%s' names version %d of subject '%s', which does not exist.",
		r.Name, r.Version, r.Subject)
}

var (
	errContexts          = notPermitted.errorf("Schema contexts are not supported. Use subjects in the default context.")
	errTooManyReferences = invalidSchema.errorf("Invalid schema: %v.", schema.ErrTooManyReferences)
	errSchemaTooLarge    = schemaTooLarge.errorf("The schema is too large for max.message.bytes of the topic %s.", Topic)
)
