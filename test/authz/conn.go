package authz

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// timeout bounds every wait. It is generous, because a JVM on a busy machine is slow.
const timeout = 2 * time.Minute

// Password is the SASL/PLAIN password of every user.
const Password = "secret"

// Conn sends one request at a time.
type Conn struct{ net.Conn }

// Dial connects to addr over TCP and calls Login. It fails if the connection or the login does.
func Dial(addr, user string) (Conn, error) {
	raw, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return Conn{}, err
	}
	return Login(raw, user)
}

// Login authenticates a connection with SASL/PLAIN, unless user is empty. If a request fails or the broker rejects the
// user, it closes the connection and returns the error.
func Login(raw net.Conn, user string) (Conn, error) {
	c := Conn{raw}
	if user == "" {
		return c, nil
	}
	_, err := c.Do(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1)
	if err == nil {
		err = c.MustSucceed(&protocol.SaslAuthenticateRequest{AuthBytes: []byte("\x00" + user + "\x00" + Password)}, 1)
	}
	if err != nil {
		c.Close()
	}
	return c, err
}

// Do sends a request and returns its response. It fails like Send and Receive. Error codes in the response are not
// failures.
func (c Conn) Do(request protocol.Message, version int16) (protocol.Message, error) {
	if err := c.Send(request, version); err != nil {
		return nil, err
	}
	return c.Receive(request.Key(), version)
}

// Send sends a request. It fails if the connection breaks or times out.
func (c Conn) Send(request protocol.Message, version int16) error {
	e := protocol.NewEncoder()
	at := e.Reserve(4)
	(&protocol.RequestHeader{Key: request.Key(), Version: version, ClientID: new("authz")}).Encode(e)
	request.Encode(e, version)
	e.PatchInt32(at, int32(e.Size()-4))
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := c.Write(e.Bytes())
	return err
}

// Receive reads the next response. It fails if the connection breaks or times out, or if the response is malformed.
func (c Conn) Receive(key protocol.Key, version int16) (protocol.Message, error) {
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil, err
	}
	var d protocol.Decoder
	d.Reset(frame)
	if _, err := protocol.DecodeResponseHeader(&d, key, version); err != nil {
		return nil, err
	}
	response := key.NewResponse()
	return response, response.Decode(&d, version)
}

// MustSucceed sends a request and returns an error if the response has any error code. It also fails like Do.
func (c Conn) MustSucceed(request protocol.Message, version int16) error {
	response, err := c.Do(request, version)
	if err != nil {
		return err
	}
	if text := Summarize(response); errorCode.MatchString(text) {
		return fmt.Errorf("%v failed: %s", request.Key(), text)
	}
	return nil
}

// CreateACLs creates ACLs with one request. It fails like MustSucceed.
func (c Conn) CreateACLs(acls ...acl.ACL) error {
	request := new(protocol.CreateAclsRequest)
	for _, a := range acls {
		request.Creations = append(request.Creations, protocol.CreateAclsRequestAclCreation{
			ResourceType: int8(a.Type), ResourceName: a.Name, ResourcePatternType: int8(a.Pattern),
			Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), PermissionType: int8(a.Permission),
		})
	}
	return c.MustSucceed(request, 3)
}

// DeleteACLs deletes the ACLs of a principal. It fails like MustSucceed.
func (c Conn) DeleteACLs(principal string) error {
	return c.MustSucceed(&protocol.DeleteAclsRequest{Filters: []protocol.DeleteAclsRequestDeleteAclsFilter{{
		ResourceTypeFilter: acl.Any, PatternTypeFilter: acl.Any, PrincipalFilter: &principal, Operation: acl.Any,
		PermissionType: acl.Any,
	}}}, 3)
}
