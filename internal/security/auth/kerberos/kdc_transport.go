package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// nextKDCDelay is how long a request waits for one KDC before it is also sent to the next.
	nextKDCDelay = 500 * time.Millisecond
	// maxKDCReplyBytes is far above the size of a ticket for a user with the most groups that Active Directory allows.
	maxKDCReplyBytes = 1 << 20
)

// kdcTransport sends requests to the KDCs of any realm (RFC 4120, section 7.2). It is not safe for concurrent use.
type kdcTransport struct {
	config *krb5Config
	// responsive is the address that responded last. It is tried first, so that a login waits for a failed KDC only once.
	responsive string
}

// send returns the first reply of any of the realm's KDCs. It tries the KDCs in their configured order, and fails if all of them
// fail or ctx is done.
func (t *kdcTransport) send(ctx context.Context, realm string, request []byte) ([]byte, error) {
	addresses, err := t.findKDCs(ctx, realm)
	if err != nil {
		return nil, err
	}
	if i := slices.Index(addresses, t.responsive); i > 0 {
		addresses = slices.Concat(addresses[i:i+1], addresses[:i], addresses[i+1:])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		address string
		reply   []byte
		err     error
	}
	outcomes := make(chan outcome, len(addresses))
	var failures []string
	for started := 0; len(failures) < len(addresses); {
		var tryNext <-chan time.Time // nil once every KDC has the request
		if started < len(addresses) {
			address := addresses[started]
			started++
			go func() {
				reply, err := exchangeWithKDC(ctx, address, request)
				outcomes <- outcome{address, reply, err}
			}()
			tryNext = time.After(nextKDCDelay)
		}
		select {
		case <-tryNext:
		case o := <-outcomes:
			if o.err == nil {
				t.responsive = o.address
				return o.reply, nil
			}
			failures = append(failures, o.err.Error())
		}
	}
	return nil, fmt.Errorf("no KDC of the realm %s is available: %s", realm, strings.Join(failures, "; "))
}

// findKDCs returns the addresses of a realm's KDCs from krb5.conf or else from DNS, each as host:port.
func (t *kdcTransport) findKDCs(ctx context.Context, realm string) (addresses []string, _ error) {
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
		return nil, fmt.Errorf("neither krb5.conf nor DNS has a KDC for the realm %s: %v", realm, err)
	}
	for _, r := range records {
		addresses = append(addresses, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
	}
	return addresses, nil
}

// exchangeWithKDC sends a request over TCP, which has no size limit, and over UDP if that fails. Its error is not a *net.OpError,
// which callers would take for a failure to reach a broker.
func exchangeWithKDC(ctx context.Context, address string, request []byte) ([]byte, error) {
	reply, err := exchangeOver(ctx, "tcp", address, request)
	if err == nil {
		return reply, nil
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("%s did not respond", address)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // UDP reports no failure, and the error of TCP is the likelier cause
	defer cancel()
	if reply, udpErr := exchangeOver(ctx, "udp", address, request); udpErr == nil {
		return reply, nil
	}
	return nil, errors.New(err.Error())
}

func exchangeOver(ctx context.Context, network, address string, request []byte) ([]byte, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if network == "udp" {
		if _, err := conn.Write(request); err != nil {
			return nil, err
		}
		datagram := make([]byte, 1<<16)
		n, err := conn.Read(datagram)
		return datagram[:n], err
	}
	// Over TCP, each message follows its length.
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil || size > maxKDCReplyBytes {
		return nil, fmt.Errorf("%s did not send a Kerberos reply", address)
	}
	reply := make([]byte, size)
	_, err = io.ReadFull(conn, reply)
	return reply, err
}
