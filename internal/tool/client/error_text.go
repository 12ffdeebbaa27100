package client

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/redact"
)

// ErrorText formats err for the user. It replaces the text of wrapped library errors, such as "dial tcp 127.0.0.1:1:
// connect: connection refused", with a simpler message and keeps the rest.
func ErrorText(err error) string {
	text := err.Error()
	walkErrors(err, func(cause error) bool {
		simple := simplifyError(cause)
		if simple == "" {
			return true
		}
		text = strings.ReplaceAll(text, cause.Error(), simple)
		return false
	})
	return redact.Text(phraseReplacer.Replace(text))
}

// NoMajority explains why a cluster has no controller.
const NoMajority = "a majority of the metadata quorum voters must be up. If they are permanently lost, see jocko " +
	"cluster recover --help"

// SimplifyText is like ErrorText for text that already contains an error's message.
func SimplifyText(s string) string { return phraseReplacer.Replace(s) }

// phraseReplacer handles error text that a library embedded without wrapping the error.
var phraseReplacer = strings.NewReplacer(
	context.DeadlineExceeded.Error(), "timed out waiting for a response",
	os.ErrDeadlineExceeded.Error(), "timed out waiting for a response",
	"unable to dial: ", "",
	"SASL Authentication failed.: ", "",
	"broker replied that the controller broker is not available", "the cluster has no controller: "+NoMajority,
	"unknown broker", "broker is down or does not exist",
	"json: unknown field", "unknown field",
	"unable to parse port from addr: ", "",
	"use of closed network connection", "the connection was closed",
)

// walkErrors calls f for err and the errors it wraps, outermost first. If f returns false, it skips that branch.
func walkErrors(err error, f func(error) bool) {
	if err == nil || !f(err) {
		return
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		walkErrors(e.Unwrap(), f)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			walkErrors(inner, f)
		}
	}
}

// simplifyError returns a user-facing message for a known library error, or "" for any other.
func simplifyError(err error) string {
	switch e := err.(type) {
	case *net.OpError:
		return netErrorText(e)
	case *net.DNSError:
		return fmt.Sprintf("cannot resolve host name %s", e.Name)
	case *fs.PathError:
		return fileErrorText(e.Path, e.Err)
	case *os.LinkError:
		return fileErrorText(e.New, e.Err)
	case *strconv.NumError:
		return numberErrorText(e)
	case *json.SyntaxError:
		return fmt.Sprintf("invalid JSON at character %d", e.Offset)
	case *json.UnmarshalTypeError:
		return fmt.Sprintf("%s: unexpected %s", e.Field, e.Value)
	case *csv.ParseError:
		return fmt.Sprintf("line %d: invalid CSV: %v", e.Line, e.Err)
	case *kgo.ErrFirstReadEOF:
		return "the broker closed the connection: " + CheckProtocol
	case *kgo.ErrGroupSession:
		return ErrorText(e.Err)
	}
	switch err {
	case context.DeadlineExceeded, os.ErrDeadlineExceeded:
		return "timed out waiting for a response"
	case context.Canceled:
		return "interrupted"
	case io.EOF:
		return "the connection was closed"
	case io.ErrUnexpectedEOF:
		return "input is truncated"
	}
	return ""
}

// netErrorText describes a connection failure.
func netErrorText(e *net.OpError) string {
	var dns *net.DNSError
	at := "the broker"
	if e.Addr != nil {
		at = e.Addr.String()
	}
	switch {
	case errors.As(e.Err, &dns):
		return simplifyError(dns)
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return "connection refused by " + at
	case e.Timeout():
		return at + " timed out"
	case e.Op == "dial":
		return fmt.Sprintf("%s is unreachable: %s", at, causeText(e.Err))
	}
	return fmt.Sprintf("connection to %s failed: %s", at, causeText(e.Err))
}

// causeText returns the text of an operating system error without the system call name.
func causeText(err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno.Error()
	}
	return ErrorText(err)
}

// fileErrorText describes a failed file operation.
func fileErrorText(path string, err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "file not found: " + path
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Sprintf("%s: a parent in the path is a file", path)
	case errors.Is(err, syscall.EISDIR):
		return path + " is a directory, not a file"
	}
	return fmt.Sprintf("%s: %s", path, causeText(err))
}

func numberErrorText(e *strconv.NumError) string {
	if errors.Is(e.Err, strconv.ErrRange) {
		return e.Num + " is too large"
	}
	return fmt.Sprintf("%q is not a number", e.Num)
}
