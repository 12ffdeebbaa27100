package interop

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

var recordFrames = flag.Bool("record", false,
	"record the response frames of the broker under test, which should be Apache Kafka")

// framesFile holds Apache Kafka's exact responses. The tests of internal/broker compare Jocko against it without
// running Kafka.
const framesFile = "../internal/broker/testdata/kafka/without_security.frames"

const framesPreface = "" +
	`# What Apache Kafka 4.4.0 without security answers, byte for byte: a name, the request's frame
# and the response's, both without their sizes. "closed" is a connection that it closed. Written by
#   cd interop && INTEROP_TARGET=kafka go test -run TestWithoutSecurity -record
`

// securityRequests returns named requests that a broker without security handles without storing anything.
func securityRequests() []namedRequest {
	var all []namedRequest
	add := func(name string, requests ...kmsg.Request) {
		for _, r := range requests {
			all = append(all, namedRequest{name, r})
		}
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", ""} {
		r := kmsg.NewSASLHandshakeRequest()
		r.Mechanism = mechanism
		add("handshake "+mechanism, &r)
	}
	authenticate := kmsg.NewSASLAuthenticateRequest()
	authenticate.SASLAuthBytes = []byte("\x00alice\x00secret")
	add("authenticate", &authenticate)
	all = append(all, quotaRequests()...)
	all = append(all, scramRequests()...)
	all = append(all, tokenRequests()...)
	for _, id := range []int32{7, -1, 1 << 30} {
		r := kmsg.NewUnregisterBrokerRequest()
		r.BrokerID = id
		add(fmt.Sprintf("unregister %d", id), &r)
	}
	return all
}

type namedRequest struct {
	name    string
	request kmsg.Request
}

// quotaRequests describe quotas with valid and invalid filters.
func quotaRequests() []namedRequest {
	const exact, byDefault, specified = 0, 1, 2
	type part = kmsg.DescribeClientQuotasRequestComponent
	component := func(entity string, match int8, name *string) part {
		return part{EntityType: entity, MatchType: kmsg.QuotasMatchType(match), Match: name}
	}
	var all []namedRequest
	for _, c := range []struct {
		name  string
		parts []part
	}{
		{"all", nil},
		{"user", []part{component("user", exact, new("alice"))}},
		{"user null", []part{component("user", exact, nil)}},
		{"user empty", []part{component("user", exact, new(""))}},
		{"default", []part{component("user", byDefault, nil)}},
		{"default named", []part{component("user", byDefault, new("alice"))}},
		{"any", []part{component("client-id", specified, nil)}},
		{"any named", []part{component("client-id", specified, new("alice"))}},
		{"match 3", []part{component("user", 3, new("alice"))}},
		{"match -1", []part{component("user", -1, nil)}},
		{"no type", []part{component("", exact, new("alice"))}},
		{"other type", []part{component("planet", exact, new("mars"))}},
		{"other type null", []part{component("planet", exact, nil)}},
		{"other type any", []part{component("planet", specified, nil)}},
		{"other type match 3", []part{component("planet", 3, nil)}},
		{"two", []part{component("user", exact, new("a")), component("client-id", exact, new("b"))}},
		{"twice", []part{component("user", exact, new("a")), component("user", specified, nil)}},
		{"twice match 3", []part{component("user", exact, new("a")), component("user", 3, nil)}},
		{"ip", []part{component("ip", exact, new("1.2.3.4"))}},
		{"ip name", []part{component("ip", exact, new("host"))}},
		{"ip any", []part{component("ip", specified, nil)}},
		{"ip and user", []part{component("ip", exact, new("1.2.3.4")), component("user", specified, nil)}},
		{"client and ip", []part{component("client-id", byDefault, nil), component("ip", specified, nil)}},
		{"wrong then twice", []part{component("user", 9, nil), component("user", 9, nil)}},
		{"other then match 9", []part{component("planet", specified, nil), component("user", 9, nil)}},
		{"other then twice", []part{
			component("planet", specified, nil), component("user", specified, nil), component("user", specified, nil),
		}},
		{"other then ip and user", []part{
			component("planet", exact, new("mars")), component("ip", specified, nil), component("user", specified, nil),
		}},
		{"ip then user then other", []part{
			component("ip", specified, nil), component("user", specified, nil), component("planet", specified, nil),
		}},
		{"ip and other", []part{component("ip", specified, nil), component("planet", specified, nil)}},
		{"no type then match 9", []part{component("", exact, nil), component("user", 9, nil)}},
	} {
		for _, strict := range []bool{false, true} {
			r := kmsg.NewDescribeClientQuotasRequest()
			r.Components, r.Strict = c.parts, strict
			all = append(all, namedRequest{fmt.Sprintf("quotas %s, strict %v", c.name, strict), &r})
		}
	}
	return all
}

// scramRequests describe users' credentials. No request has more than one result, because their order would depend
// on Java's hash table.
func scramRequests() []namedRequest {
	var all []namedRequest
	lists := [][]string{nil, {}, {"alice"}, {""}, {"alice", "alice"}, {"a", "a", "a"}}
	for _, users := range lists {
		r := kmsg.NewDescribeUserSCRAMCredentialsRequest()
		if users != nil {
			r.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{}
		}
		for _, user := range users {
			r.Users = append(r.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
		}
		all = append(all, namedRequest{fmt.Sprintf("scram %q", users), &r})
	}
	return all
}

// tokenRequests create, renew, expire and describe delegation tokens.
func tokenRequests() []namedRequest {
	var all []namedRequest
	for _, owner := range [][2]*string{
		{},
		{new("User"), new("bob")},
		{new("Group"), new("bob")},
		{new("User"), new("")},
		{new(""), new("bob")},
		{nil, new("bob")},
		{new("User"), nil},
		{new(""), new("")},
		{nil, new("")},
	} {
		r := kmsg.NewCreateDelegationTokenRequest()
		r.OwnerPrincipalType, r.OwnerPrincipalName = owner[0], owner[1]
		r.MaxLifetimeMillis = 60_000
		r.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{
			{PrincipalType: "Group", PrincipalName: "x"},
		}
		all = append(all, namedRequest{"create a token for " + stringOrNull(owner[0]) + ":" + stringOrNull(owner[1]), &r})
	}
	renew, expire := kmsg.NewRenewDelegationTokenRequest(), kmsg.NewExpireDelegationTokenRequest()
	renew.HMAC, renew.RenewTimeMillis = []byte("x"), 1000
	expire.HMAC, expire.ExpiryPeriodMillis = []byte{}, -1
	all = append(all, namedRequest{"renew", &renew}, namedRequest{"expire", &expire})
	owners := []kmsg.DescribeDelegationTokenRequestOwner{
		{PrincipalType: "User", PrincipalName: "bob"},
	}
	for i, name := range []string{"all", "none", "of bob"} {
		r := kmsg.NewDescribeDelegationTokenRequest()
		if i > 0 {
			r.Owners = owners[:i-1]
		}
		all = append(all, namedRequest{"describe tokens: " + name, &r})
	}
	return all
}

func stringOrNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// TestWithoutSecurity sends security and quota requests at every version to a broker without security, and compares
// the response bytes with Apache Kafka's.
func TestWithoutSecurity(t *testing.T) {
	var b strings.Builder
	b.WriteString(framesPreface)
	for _, n := range securityRequests() {
		for v := int16(0); v <= n.request.MaxVersion(); v++ {
			n.request.SetVersion(v)
			frame := wire.Frame(n.request, 7)[4:]
			fmt.Fprintf(&b, "%s v%d|%x|%s\n", n.name, v, frame, responseTo(t, frame))
		}
	}
	if *recordFrames {
		if err := os.WriteFile(framesFile, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(framesFile)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Split(b.String(), "\n")
	for i, line := range strings.Split(string(want), "\n") {
		if i >= len(got) || got[i] != line {
			t.Errorf("got  %s\nwant %s", got[min(i, len(got)-1)], line)
		}
	}
}

// responseTo sends one frame on a new connection and returns the response frame in hex.
func responseTo(t *testing.T, frame []byte) string {
	t.Helper()
	c := dial(t)
	defer c.Close()
	sized := append([]byte{0, 0, byte(len(frame) >> 8), byte(len(frame))}, frame...)
	if err := c.SendBytes(sized); err != nil {
		t.Fatal(err)
	}
	resp, err := c.ReceiveFrame()
	if len(resp) == 0 && err != nil {
		return "closed"
	}
	return hex.EncodeToString(resp)
}
