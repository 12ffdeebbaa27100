package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
)

const (
	// nextEndpointDelay is how long a request waits for one endpoint before it is also sent to the next.
	nextEndpointDelay = 250 * time.Millisecond
	// keyProofDelay replaces nextEndpointDelay for a request that proves the client's key, and goes to a KDC that has just responded. If the
	// key is wrong, each copy of that request counts towards a lockout.
	keyProofDelay = 5 * time.Second
	// datagramTimeout is the time after which a request over UDP is sent again.
	datagramTimeout = 5 * time.Second
	// maxKDCReplyBytes is far above the size of a ticket for a user with the most groups that Active Directory allows.
	maxKDCReplyBytes = 1 << 20
)

// An endpoint is a KDC's host:port on the network "tcp" or "udp".
type endpoint struct{ network, address string }

// kdcTransport sends requests to the KDCs of any realm (RFC 4120, section 7.2).
type kdcTransport struct {
	config *krb5Config
	// responsive holds the endpoint that responded last. It is tried first, so that a client waits for a failed KDC only once.
	responsive *atomic.Pointer[endpoint]
}

// send returns the first reply of any of the realm's KDCs. It tries the KDCs in their configured order, and gives the first one
// firstDelay before it tries the next. It fails with an outageError if all of them fail or ctx is done.
func (t kdcTransport) send(ctx context.Context, realm string, request []byte, firstDelay time.Duration) ([]byte, error) {
	endpoints, err := t.listEndpoints(ctx, realm)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		endpoint
		reply []byte
		err   error
	}
	outcomes := make(chan outcome, len(endpoints))
	var failures []string
	for started, delay := 0, firstDelay; len(failures) < len(endpoints); delay = nextEndpointDelay {
		var tryNext <-chan time.Time // nil once every endpoint has the request
		if started < len(endpoints) {
			e := endpoints[started]
			started++
			go func() {
				reply, err := e.exchange(ctx, request)
				outcomes <- outcome{e, reply, err}
			}()
			tryNext = time.After(delay)
		}
		select {
		case <-tryNext:
		case o := <-outcomes:
			if o.err == nil {
				t.responsive.Store(&o.endpoint)
				return o.reply, nil
			}
			failures = append(failures, o.address+": "+o.err.Error())
		}
	}
	slices.Sort(failures) // Both networks of a KDC often fail in the same way.
	return nil, outageError{fmt.Errorf("no KDC of the realm %s is available: %s", realm, strings.Join(slices.Compact(failures), "; "))}
}

// listEndpoints returns a realm's endpoints in the order in which they are tried. TCP precedes UDP, because it has no size limit.
func (t kdcTransport) listEndpoints(ctx context.Context, realm string) (endpoints []endpoint, _ error) {
	addresses, err := t.findKDCs(ctx, realm)
	for _, address := range addresses {
		endpoints = append(endpoints, endpoint{"tcp", address}, endpoint{"udp", address})
	}
	if last := t.responsive.Load(); last != nil {
		if i := slices.Index(endpoints, *last); i > 0 {
			endpoints = slices.Concat(endpoints[i:i+1], endpoints[:i], endpoints[i+1:])
		}
	}
	return endpoints, err
}

// findKDCs returns the addresses of a realm's KDCs from krb5.conf or else from DNS, each as host:port.
func (t kdcTransport) findKDCs(ctx context.Context, realm string) (addresses []string, _ error) {
	for address := range strings.FieldsSeq(strings.Join(t.config.profile["realms "+realm+" kdc"], " ")) {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
		}
		addresses = append(addresses, address)
	}
	if len(addresses) > 0 {
		return addresses, nil
	}
	if !t.config.isEnabled("dns_lookup_kdc", true) {
		return nil, fmt.Errorf("krb5.conf has no KDC for the realm %s", realm)
	}
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "kerberos", "tcp", realm)
	if len(records) == 0 { // Some sites publish only the records for UDP.
		_, records, _ = net.DefaultResolver.LookupSRV(ctx, "kerberos", "udp", realm)
	}
	if len(records) == 0 {
		return nil, outageError{fmt.Errorf("neither krb5.conf nor DNS has a KDC for the realm %s: %v", realm, err)}
	}
	for _, r := range records {
		addresses = append(addresses, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
	}
	return addresses, nil
}

// exchange returns the endpoint's reply. It fails for a reply with which the KDC says that another endpoint must serve the request.
func (e endpoint) exchange(ctx context.Context, request []byte) (_ []byte, err error) {
	defer recoverFromMalformed("the reply", &err)
	reply, err := e.roundTrip(ctx, request)
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	rejection, isRejected := decodeKDCError(reply)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case isRejected && rejection.code == errorcode.KDC_ERR_SVC_UNAVAILABLE:
		return nil, errors.New("the KDC says that it is unavailable")
	case isRejected && rejection.code == errorcode.KRB_ERR_RESPONSE_TOO_BIG:
		return nil, errors.New("the reply is too large for UDP")
	}
	return reply, err
}

func (e endpoint) roundTrip(ctx context.Context, request []byte) ([]byte, error) {
	conn, err := new(net.Dialer).DialContext(ctx, e.network, e.address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if e.network == "udp" {
		return exchangeDatagrams(conn, request)
	}
	// Over TCP, each message follows its length.
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil || size > maxKDCReplyBytes {
		return nil, errors.New("the server did not send a Kerberos reply")
	}
	reply := make([]byte, size)
	_, err = io.ReadFull(conn, reply)
	return reply, err
}

// exchangeDatagrams repeats a request until a reply arrives or conn is closed.
func exchangeDatagrams(conn net.Conn, request []byte) ([]byte, error) {
	reply := make([]byte, 1<<16)
	for {
		if _, err := conn.Write(request); err != nil {
			return nil, err
		}
		if err := conn.SetReadDeadline(time.Now().Add(datagramTimeout)); err != nil {
			return nil, err
		}
		if n, err := conn.Read(reply); !errors.Is(err, os.ErrDeadlineExceeded) {
			return reply[:n], err
		}
	}
}
