package restart

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/test/chaos"
)

// rawConn is a synchronous Kafka connection that uses franz-go's codecs, so it is independent of Jocko's. It returns
// only connection errors; error codes stay in the responses.
type rawConn struct {
	dial        chaos.Dialer
	nc          net.Conn
	correlation int32
	format      *kmsg.RequestFormatter
}

func newRawConn(dial chaos.Dialer, name string) *rawConn {
	return &rawConn{dial: dial, format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(name))}
}

func (s *rawConn) close() {
	if s.nc != nil {
		s.nc.Close()
		s.nc = nil
	}
}

// call sends a request, whose version must be set, and reads the response. It dials if necessary.
func (s *rawConn) call(rq kmsg.Request) (rs kmsg.Response, err error) {
	if s.nc == nil {
		if s.nc, err = s.dial(); err != nil {
			s.nc = nil
			return nil, err
		}
	}
	defer func() {
		if err != nil {
			s.close()
			err = fmt.Errorf("%s: %w", kmsg.NameForKey(rq.Key()), err)
		}
	}()
	s.correlation++
	if err := s.nc.SetDeadline(time.Now().Add(chaos.CallTimeout)); err != nil {
		return nil, err
	}
	if _, err := s.nc.Write(s.format.AppendRequest(nil, rq, s.correlation)); err != nil {
		return nil, err
	}
	return s.readResponse(rq)
}

func (s *rawConn) readResponse(rq kmsg.Request) (kmsg.Response, error) {
	var size [4]byte
	if _, err := io.ReadFull(s.nc, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(s.nc, body); err != nil {
		return nil, err
	}
	b := kbin.Reader{Src: body}
	if got := b.Int32(); got != s.correlation {
		return nil, fmt.Errorf("response has correlation ID %d, want %d", got, s.correlation)
	}
	if rq.IsFlexible() && rq.Key() != int16(kmsg.ApiVersions) {
		kmsg.SkipTags(&b)
	}
	rs := rq.ResponseKind()
	rs.SetVersion(rq.GetVersion())
	return rs, rs.ReadFrom(b.Src)
}

// retryTimeout is how long a request is retried on retriable errors.
const retryTimeout = 20 * time.Second

// callWithRetry retries rq while the response has a retriable error code. It returns the first nonzero code as an
// error.
func callWithRetry[R kmsg.Response](s *rawConn, rq kmsg.Request) (R, error) {
	var none R
	for deadline := time.Now().Add(retryTimeout); ; {
		rs, err := s.call(rq)
		if err != nil {
			return none, err
		}
		found := codesOf(reflect.ValueOf(rs), nil)
		retry := false
		for _, c := range found {
			retry = retry || retriable[c]
		}
		if !retry || time.Now().After(deadline) {
			if len(found) > 0 {
				return rs.(R), kerr.ErrorForCode(found[0])
			}
			return rs.(R), nil
		}
		<-time.After(2 * time.Millisecond) // a client backs off
	}
}

// retriable holds the error codes for loading, elections and completion in progress.
var retriable = map[int16]bool{
	kerr.LeaderNotAvailable.Code: true, kerr.NotLeaderForPartition.Code: true,
	kerr.CoordinatorLoadInProgress.Code: true,
	kerr.CoordinatorNotAvailable.Code:   true, kerr.NotCoordinator.Code: true,
	kerr.ConcurrentTransactions.Code: true,
	kerr.RebalanceInProgress.Code:    true,
}

// codesOf appends all nonzero error codes in a response to out.
func codesOf(v reflect.Value, out []int16) []int16 {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return codesOf(v.Elem(), out)
		}
	case reflect.Slice:
		if k := v.Type().Elem().Kind(); k == reflect.Struct || k == reflect.Pointer {
			for i := range v.Len() {
				out = codesOf(v.Index(i), out)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Name == "ErrorCode" {
				if c := int16(v.Field(i).Int()); c != 0 {
					out = append(out, c)
				}
			} else if f.IsExported() {
				out = codesOf(v.Field(i), out)
			}
		}
	}
	return out
}

var castagnoliTable = crc32.MakeTable(crc32.Castagnoli)

// ref is a pointer to a copy.
func ref[T any](v T) *T { return &v }
