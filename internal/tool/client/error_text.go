package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/security/renewal"

	"github.com/travisjeffery/jocko/internal/base/redact"
)

// ErrorText formats err for the user. It replaces the text of wrapped library errors, such as "dial tcp 127.0.0.1:1:
// connect: connection refused", with a simpler message and keeps the rest. See formatLines for line breaks.
func ErrorText(err error) string {
	text := formatLines(err)
	walkErrors(err, func(cause error) bool {
		simple := simplifyError(cause)
		if simple == "" {
			return true
		}
		text = strings.ReplaceAll(text, cause.Error(), simple)
		return false
	})
	return redact.Text(SimplifyText(text))
}

// NoMajority explains why a cluster has no controller.
const NoMajority = "a majority of the metadata quorum voters must be up. If they are permanently lost, see jocko " +
	"cluster recover --help"

// SimplifyText is like ErrorText for text that already contains an error's message.
func SimplifyText(s string) string {
	for _, r := range patternReplacements {
		s = r.pattern.ReplaceAllString(s, r.replacement)
	}
	return phraseReplacer.Replace(s)
}

// patternReplacements are for the errors that franz-go does not export and whose text varies.
var patternReplacements = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`request \w+ has \d+ separate shard errors, first: `), ""},
	{
		regexp.MustCompile(`broker replied that the controller broker is (\d+), but did not reply with that broker in the broker list`),
		"the controller, node $1, is not a live broker",
	},
	{
		regexp.MustCompile(`broker replied that (?:group|txn id) (.*) has broker coordinator (-?\d+), but did not reply with that broker in the broker list`),
		"the coordinator of $1, broker $2, is down",
	},
	{oversizedResponse, "the response of $1 bytes exceeds the client's limit of $2"},
	{regexp.MustCompile(`invalid (?:large|negative) response size .*`), "the response is not valid in the Kafka protocol: " + CheckProtocol},
	// A broker's message may hold the text of an fs.PathError.
	{regexp.MustCompile(`: (?:open|read|write|sync|mkdir|remove|truncate) (/\S+: )`), ": $1"},
	// The schema registry's client embeds the errors of net/http as text.
	{regexp.MustCompile(`\b(?:Get|Post|Put|Delete) "(https?://[^"]*)": `), "$1: "},
	{regexp.MustCompile(`(?:net/http: request canceled|context deadline exceeded)[a-z ]*\(Client\.Timeout [a-z ]*\)`), "timed out waiting for a response"},
	{regexp.MustCompile(`server signature mismatch; .*`), "the broker could not prove that it knows the password"},
	{regexp.MustCompile(`server sent authentication error "(.*)"`), "the broker rejected the login: $1"},
}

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
	"the broker connection has died and the request will be retried on a new connection", "the connection to the broker was lost",
	"broker is too old; the broker has already indicated it will not know how to handle the request",
	"the broker does not support the request",
	"unable to initialize a producer ID due to request failures", "cannot get a producer ID",
	"unable to read ApiVersions response: ", "invalid ApiVersions response: ",
	"unable to decompress batch: ", "corrupt compressed batch: ",
	"unable to split host:port for dialing: ", "",
	"correlation ID mismatch", "the broker responded to another request",
	"coordinator was not returned in broker response", "the broker did not name a coordinator",
	kgo.ErrRecordTimeout.Error(), "timed out waiting for an acknowledgement",
	kgo.ErrClientClosed.Error(), "the connection was closed",
	context.Canceled.Error(), "interrupted",
	// The library's description claims that an election is in progress, but the partition may be offline indefinitely.
	kerr.LeaderNotAvailable.Description, "The partition has no leader.",
	kerr.NotCoordinator.Description, "The broker is not acting as the coordinator.",
	kerr.UnknownTopicOrPartition.Description, "The topic or partition does not exist.",
	path.ErrBadPattern.Error(), "a bracket is not closed, or a backslash has no character after it",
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
	case *kadm.ShardErrors:
		if len(e.Errs) > 0 {
			return ErrorText(FlattenShardErrors(e))
		}
	case *tls.CertificateVerificationError:
		return certificateErrorText(e)
	case tls.RecordHeaderError:
		return "the peer does not use TLS"
	case *url.Error:
		return e.URL + ": " + ErrorText(e.Err)
	case *renewal.Error:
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

// certificateErrorText describes why the peer's certificate was not accepted.
func certificateErrorText(e *tls.CertificateVerificationError) string {
	if errors.As(e.Err, new(x509.UnknownAuthorityError)) {
		return "the server's certificate is not signed by a trusted CA"
	}
	if wrongHost, ok := errors.AsType[x509.HostnameError](e.Err); ok {
		names := slices.Clone(wrongHost.Certificate.DNSNames)
		for _, ip := range wrongHost.Certificate.IPAddresses {
			names = append(names, ip.String())
		}
		return fmt.Sprintf("the server's certificate is for %s, not for %s", cmp.Or(strings.Join(names, ", "), "no host"), wrongHost.Host)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](e.Err); ok && invalid.Reason == x509.Expired {
		return fmt.Sprintf("the server's certificate is valid only from %s to %s",
			invalid.Cert.NotBefore.UTC().Format(time.RFC3339), invalid.Cert.NotAfter.UTC().Format(time.RFC3339))
	}
	return "the server's certificate is invalid: " + strings.TrimPrefix(e.Err.Error(), "x509: ")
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
	case e.Op == "remote error": // a TLS alert
		return at + " rejected the TLS handshake: " + strings.TrimPrefix(e.Err.Error(), "tls: ")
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
