package protocol

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// Error is one of Kafka's error codes. Success is a nil error, never an Error of 0.
type Error int16

type errorInfo struct {
	name, message string
	retriable     bool
}

func (e Error) info() *errorInfo {
	if i := int(e) + 1; i >= 0 && i < len(errorCodes) && errorCodes[i].name != "" {
		return &errorCodes[i]
	}
	return &errorInfo{name: "Error(" + strconv.Itoa(int(e)) + ")", message: "unknown error code"}
}

// LookupError returns the error that has one of Kafka's names. NONE is not an error.
func LookupError(name string) (_ Error, found bool) {
	i := slices.IndexFunc(errorCodes[:], func(info errorInfo) bool { return info.name == name })
	code := Error(i - 1)
	return code, i >= 0 && code != 0 && name != ""
}

// ListErrorNames returns the names that LookupError finds, in alphabetical order.
func ListErrorNames() (names []string) {
	for _, info := range errorCodes {
		if _, found := LookupError(info.name); found {
			names = append(names, info.name)
		}
	}
	slices.Sort(names)
	return names
}

// Error returns the name and the message.
func (e Error) Error() string {
	i := e.info()
	return i.name + ": " + i.message
}

// Name returns Kafka's name for the code, such as UNKNOWN_TOPIC_OR_PARTITION.
func (e Error) Name() string { return e.info().name }

// Message returns the code's description, without the name.
func (e Error) Message() string { return e.info().message }

// Retriable reports whether a client may send the same request again.
func (e Error) Retriable() bool { return e.info().retriable }

// CodeOf returns the error code for err: 0 for nil, the code of an Error in err's chain, or else that of
// ErrUnknownServerError.
func CodeOf(err error) int16 {
	if err == nil {
		return 0
	}
	var e Error
	if errors.As(err, &e) {
		return int16(e)
	}
	return int16(ErrUnknownServerError)
}

// CodeAndText returns the code and message for a response, or 0 and nil if err is nil. The message is the one that
// TextOf finds, or else the code's description. An error without a code is a bug and is reported verbatim.
func CodeAndText(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	code := CodeOf(err)
	text, ok := TextOf(err)
	switch {
	case ok:
	case code == int16(ErrUnknownServerError):
		text = err.Error()
	default:
		text = Error(code).Message()
	}
	return code, &text
}

// ErrorFrom is the inverse of CodeAndText.
func ErrorFrom(code int16, text *string) error {
	switch {
	case code == 0:
		return nil
	case text == nil:
		return Error(code)
	}
	return Reject(Error(code), *text)
}

// Malformed is the error for input that cannot be decoded. A server closes the connection on it.
type Malformed string

func (m Malformed) Error() string { return "malformed message: " + string(m) }

// rejection is an error code with a message for the client.
type rejection struct {
	code Error
	text string
}

// Reject returns an error with the given code and a message for the client, which TextOf retrieves.
func Reject(code Error, text string) error { return rejection{code, text} }

func (r rejection) Error() string { return r.code.Name() + ": " + r.text }
func (r rejection) Unwrap() error { return r.code }

// Detail returns the text of err without the generic description of its error code.
func Detail(err error) string {
	return strings.TrimPrefix(err.Error(), Error(CodeOf(err)).Error()+": ")
}

// TextOf returns the message of an error created by Reject, and whether err is one.
func TextOf(err error) (text string, ok bool) {
	var r rejection
	ok = errors.As(err, &r)
	return r.text, ok
}
