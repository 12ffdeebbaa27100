package interop

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/ports"
)

const kafkaSecurity = "org.apache.kafka.common.security."

// startSASLBroker starts a broker with a configuration that Apache Kafka accepts too. Besides its PLAINTEXT listener
// it has a listener CLIENT, whose address is returned, with PLAIN for alice, bob and carol, and with SCRAM.
func startSASLBroker(t *testing.T, protocol string, overrides map[string]string) (b *brokers.Broker, addr string) {
	t.Helper()
	port, controller := ports.Free(t), ports.Free(t)
	addr = ports.FreeAddr(t)
	const scramModule = kafkaSecurity + "scram.ScramLoginModule required;"
	config := map[string]string{
		"process.roles": "broker,controller", "node.id": "1", "controller.listener.names": "CONTROLLER",
		"controller.quorum.voters":       fmt.Sprintf("1@127.0.0.1:%d", controller),
		"listeners":                      fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CLIENT://%s,CONTROLLER://127.0.0.1:%d", port, addr, controller),
		"advertised.listeners":           fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CLIENT://%s", port, addr),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:" + protocol,
		"sasl.enabled.mechanisms":        "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"listener.name.client.plain.sasl.jaas.config": kafkaSecurity + "plain.PlainLoginModule required " +
			`user_alice="alice-secret" user_bob="bob-secret" user_carol="carol-secret";`,
		"listener.name.client.scram-sha-256.sasl.jaas.config": scramModule,
		"listener.name.client.scram-sha-512.sasl.jaas.config": scramModule,
		"delegation.token.secret.key":                         "of a test",
		"group.initial.rebalance.delay.ms":                    "0",
		"offsets.topic.num.partitions":                        "1",
	}
	maps.Copy(config, overrides)
	b, err := brokers.Start(t.Context(), kind(), brokers.Options{
		Dir: t.TempDir(), Port: port, Heap: "512m", Config: config,
		Java: []string{allowOAuthURL + config["sasl.oauthbearer.jwks.endpoint.url"]},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := wire.CreateReplicated(t.Context(), b.Addr, "ready", 1, -1, nil); err != nil {
		t.Fatal(err)
	}
	return b, addr
}

// allowOAuthURL, followed by a URL, lets Kafka's broker or client use it.
const allowOAuthURL = "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="

const (
	saslResponsesFile    = "testdata/sasl_responses.txt"
	saslResponsesPreface = `# Apache Kafka 4.4.0's responses to the SASL, SCRAM and delegation token APIs. Written by
#   cd interop && INTEROP_TARGET=kafka go test -run TestSASLProtocol -record
`
)

// TestSASLProtocol compares the responses to valid and invalid requests with those recorded from Apache Kafka.
func TestSASLProtocol(t *testing.T) {
	t.Parallel()
	_, addr := startSASLBroker(t, "SASL_PLAINTEXT", map[string]string{
		"connection.failed.authentication.delay.ms":            "0",
		"listener.name.client.plain.connections.max.reauth.ms": "3600000",
	})
	s := &saslTranscript{t: t, addr: addr, lines: []string{saslResponsesPreface}}
	s.exerciseStates()
	s.exerciseCredentials()
	s.exerciseSCRAM()
	s.exerciseTokens()
	got := strings.Join(s.lines, "\n") + "\n"
	if *recordFrames {
		if err := os.WriteFile(saslResponsesFile, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(saslResponsesFile)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got, "\n"), strings.Split(string(want), "\n")
	if len(gotLines) != len(wantLines) {
		t.Fatalf("got %d lines, want %d:\n%s", len(gotLines), len(wantLines), got)
	}
	for i := range gotLines {
		if gotLines[i] != wantLines[i] {
			t.Errorf("line %d:\n got %s\nwant %s", i+1, gotLines[i], wantLines[i])
		}
	}
}

// saslTranscript records one line per response.
type saslTranscript struct {
	t     *testing.T
	addr  string
	conn  *wire.Conn
	lines []string
}

// connect begins a section with a new connection.
func (s *saslTranscript) connect(title string) {
	s.lines = append(s.lines, "# "+title)
	s.reconnect()
}

func (s *saslTranscript) reconnect() {
	c, err := wire.Dial(s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	s.conn = c
}

// variable matches the fields whose values differ between runs.
var variable = regexp.MustCompile(`"(\w*Timestamp|TokenID|HMAC|SASLAuthBytes)":(\d{13}|"[^"]+")`)

// send records and returns a response. It returns nil if the broker closes the connection.
func (s *saslTranscript) send(req kmsg.Request) kmsg.Response {
	resp, err := s.conn.Do(req)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.t.Fatal(err)
	}
	text := []byte("closed")
	switch r := resp.(type) {
	case nil:
	case *kmsg.MetadataResponse:
		text = []byte("served")
	case *kmsg.ApiVersionsResponse:
		text = fmt.Appendf(nil, "error %d", r.ErrorCode)
	default:
		sortResults(resp)
		text, _ = json.Marshal(resp)
		text = variable.ReplaceAll(text, []byte(`"$1":*`))
		text = regexp.MustCompile(`,"UnknownTags":\{\}|"Version":\d+,`).ReplaceAll(text, nil)
	}
	s.lines = append(s.lines, fmt.Sprintf("%s v%d: %s", kmsg.NameForKey(req.Key()), req.GetVersion(), text))
	return resp
}

// sortResults sorts the lists that Kafka returns in hash order.
func sortResults(resp kmsg.Response) {
	switch r := resp.(type) {
	case *kmsg.SASLHandshakeResponse:
		slices.Sort(r.SupportedMechanisms)
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		sortByText(r.Results)
	case *kmsg.DescribeUserSCRAMCredentialsResponse:
		sortByText(r.Results)
		for _, user := range r.Results {
			sortByText(user.CredentialInfos)
		}
	case *kmsg.DescribeDelegationTokenResponse:
		sortByText(r.TokenDetails)
	}
}

func sortByText[T any](list []T) {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

func (s *saslTranscript) handshake(mechanism string) {
	s.send(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism})
}

// authenticate sends a SASL message and returns the challenge.
func (s *saslTranscript) authenticate(message string) string {
	resp, _ := s.send(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte(message)}).(*kmsg.SASLAuthenticateResponse)
	if resp == nil {
		return ""
	}
	return string(resp.SASLAuthBytes)
}

// probe records whether the connection serves ordinary requests.
func (s *saslTranscript) probe() { s.send(&kmsg.MetadataRequest{Version: 1}) }

// login runs an exchange and reports whether it succeeded. It records only the last response.
func (s *saslTranscript) login(m sasl.Mechanism) bool {
	session, message, err := m.Authenticate(context.Background(), s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	kept := len(s.lines)
	s.handshake(m.Name())
	for done := false; !done && err == nil; {
		s.lines = s.lines[:kept]
		done, message, err = session.Challenge([]byte(s.authenticate(string(message))))
	}
	return err == nil
}

func (s *saslTranscript) connectAs(user string) {
	s.connect("as " + user)
	s.login(plain.Auth{User: user, Pass: user + "-secret"}.AsMechanism())
}

// await repeats steps until they succeed and keeps only the last attempt. Kafka applies changes asynchronously.
func (s *saslTranscript) await(steps func() bool) {
	kept := len(s.lines)
	for deadline := time.Now().Add(time.Minute); !steps(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out:\n%s", strings.Join(s.lines[kept:], "\n"))
		}
		s.lines = s.lines[:kept]
	}
}

func (s *saslTranscript) exerciseStates() {
	s.connect("request before the handshake")
	s.probe()
	s.connect("SaslAuthenticate before the handshake")
	s.authenticate("\x00alice\x00alice-secret")
	s.connect("repeated ApiVersions")
	s.send(&kmsg.ApiVersionsRequest{Version: 3})
	s.send(&kmsg.ApiVersionsRequest{})
	s.send(&kmsg.ApiVersionsRequest{})
	for _, mechanism := range []string{"GSSAPI", "plain", ""} {
		s.connect(fmt.Sprintf("mechanism %q", mechanism))
		s.handshake(mechanism)
		s.handshake("PLAIN")
	}
	s.connect("repeated handshake")
	s.handshake("PLAIN")
	s.handshake("PLAIN")
	s.probe()
	for _, message := range []string{
		"\x00alice\x00alice-secret", "alice\x00alice\x00alice-secret", "bob\x00alice\x00alice-secret",
		"\x00alice\x00bob-secret", "\x00nobody\x00x", "\x00\x00x", "\x00alice\x00", "", "a\x00b", "\x00\x00\x00\x00\x00",
	} {
		s.connect(fmt.Sprintf("PLAIN %q", message))
		s.handshake("PLAIN")
		s.authenticate(message)
		s.probe()
	}
	s.connectAs("alice")
	s.authenticate("\x00alice\x00alice-secret")
	s.handshake("PLAIN")
	s.authenticate("\x00alice\x00alice-secret")
	s.probe()
	for _, message := range []string{"\x00bob\x00bob-secret", "\x00alice\x00wrong"} {
		s.connectAs("alice")
		s.handshake("PLAIN")
		s.authenticate(message)
		s.probe()
	}
	s.connectAs("alice")
	s.handshake("SCRAM-SHA-256")
	s.authenticate("n,,n=alice,r=nonce")
	for _, token := range []string{"\x00alice\x00alice-secret", "\x00alice\x00wrong", ""} {
		s.connect(fmt.Sprintf("raw token %q", token))
		s.send(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
		_, _ = s.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
		size, _ := io.ReadAll(io.LimitReader(s.conn.Conn, 4))
		s.lines = append(s.lines, fmt.Sprintf("size: %v", size))
		s.probe()
	}
}

type (
	upsertion = kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	deletion  = kmsg.AlterUserSCRAMCredentialsRequestDeletion
)

// newUpsertion returns a credential for NAME-secret. It is valid only for SCRAM-SHA-256.
func newUpsertion(name string, mechanism int8, iterations int32) upsertion {
	salted, _ := pbkdf2.Key(sha256.New, name+"-secret", []byte("salt"), max(int(iterations), 1), sha256.Size)
	return upsertion{Name: name, Mechanism: mechanism, Iterations: iterations, Salt: []byte("salt"), SaltedPassword: salted}
}

func (s *saslTranscript) describeUsers(names ...string) int {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{}
	for _, name := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	return len(s.send(req).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results)
}

func (s *saslTranscript) exerciseCredentials() {
	s.connectAs("alice")
	s.send(&kmsg.AlterUserSCRAMCredentialsRequest{})
	s.send(&kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions: []deletion{{Name: "missing", Mechanism: 1}, {Name: "", Mechanism: 1}, {Name: "unknown", Mechanism: 3}},
		Upsertions: []upsertion{
			newUpsertion("dave", 1, 4096), newUpsertion("erin", 2, 16384), newUpsertion("frank", 1, 4096),
			newUpsertion("few", 1, 4095), newUpsertion("many", 1, 16385), newUpsertion("zero", 0, 4096),
			newUpsertion("twice", 1, 4096), newUpsertion("twice", 1, 4096), newUpsertion("missing", 1, 4096),
			newUpsertion("both", 1, 4096), newUpsertion("both", 2, 4096),
		},
	})
	s.send(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []upsertion{newUpsertion("dave", 2, 8192)}})
	s.send(&kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions:  []deletion{{Name: "frank", Mechanism: 1}, {Name: "erin", Mechanism: 2}},
		Upsertions: []upsertion{newUpsertion("erin", 1, 4096)},
	})
	s.await(func() bool { return s.describeUsers() == 2 })
	s.describeUsers("dave", "frank", "erin", "erin")
}

func (s *saslTranscript) exerciseSCRAM() {
	s.await(func() bool {
		s.connect("SCRAM without a session lifetime")
		return s.login(scram.Auth{User: "dave", Pass: "dave-secret"}.AsSha256Mechanism())
	})
	s.handshake("SCRAM-SHA-256")
	s.probe()
	for _, a := range []scram.Auth{
		{User: "dave", Pass: "wrong"},
		{User: "nobody", Pass: "wrong"},
		{User: "erin", Pass: "erin-secret"},
		{User: "dave", Pass: "dave-secret", Zid: "erin"},
		{User: "dave", Pass: "dave-secret", IsToken: true},
	} {
		s.connect(fmt.Sprintf("SCRAM user %s, password %s, authzid %q, token %v", a.User, a.Pass, a.Zid, a.IsToken))
		s.login(a.AsSha256Mechanism())
		s.probe()
	}
	for _, message := range []string{"", "n,,n=dave", "p=tls-unique,,n=dave,r=x"} {
		s.connect(fmt.Sprintf("SCRAM %q", message))
		s.handshake("SCRAM-SHA-256")
		s.authenticate(message)
		s.probe()
	}
}

func (s *saslTranscript) createToken(ownerType, owner *string, renewers ...string) *kmsg.CreateDelegationTokenResponse {
	req := &kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalType: ownerType, OwnerPrincipalName: owner}
	for _, r := range renewers {
		kind, name, _ := strings.Cut(r, ":")
		req.Renewers = append(req.Renewers, kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: kind, PrincipalName: name})
	}
	resp := s.send(req).(*kmsg.CreateDelegationTokenResponse)
	resp.HMAC = slices.Clone(resp.HMAC)
	s.lines = append(s.lines, fmt.Sprintf("expires after %d ms, at most %d ms; HMAC of %d bytes",
		resp.ExpiryTimestamp-resp.IssueTimestamp, resp.MaxTimestamp-resp.IssueTimestamp, len(resp.HMAC)))
	return resp
}

// describeTokens returns the number of tokens. owners is nil or a list of user names.
func (s *saslTranscript) describeTokens(owners []string) int {
	req := &kmsg.DescribeDelegationTokenRequest{Version: 3}
	if owners != nil {
		req.Owners = []kmsg.DescribeDelegationTokenRequestOwner{}
	}
	for _, name := range owners {
		req.Owners = append(req.Owners, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: "User", PrincipalName: name})
	}
	return len(s.send(req).(*kmsg.DescribeDelegationTokenResponse).TokenDetails)
}

func (s *saslTranscript) renewToken(hmac []byte) int16 {
	req := &kmsg.RenewDelegationTokenRequest{Version: 2, HMAC: hmac, RenewTimeMillis: -1}
	return s.send(req).(*kmsg.RenewDelegationTokenResponse).ErrorCode
}

func (s *saslTranscript) expireToken(hmac []byte, periodMs int64) {
	s.send(&kmsg.ExpireDelegationTokenRequest{Version: 2, HMAC: hmac, ExpiryPeriodMillis: periodMs})
}

func (s *saslTranscript) exerciseTokens() {
	s.connectAs("alice")
	s.createToken(nil, nil, "Group:ops")
	own, forCarol := s.createToken(nil, nil, "User:bob"), s.createToken(new("User"), new("carol"))
	s.await(func() bool { return s.describeTokens(nil) == 2 })
	for _, owners := range [][]string{{}, {"alice"}, {"bob"}, {"carol"}, {"nobody"}} {
		s.describeTokens(owners)
	}
	s.renewToken(own.HMAC)
	s.renewToken(forCarol.HMAC)
	s.renewToken([]byte("unknown"))
	s.expireToken(forCarol.HMAC, -1)
	s.expireToken(nil, -1)

	token := scram.Auth{User: own.TokenID, Pass: base64.StdEncoding.EncodeToString(own.HMAC), IsToken: true}
	s.await(func() bool {
		s.connect("with a token")
		return s.login(token.AsSha512Mechanism())
	})
	last := &s.lines[len(s.lines)-1] // the session lasts as long as the token
	*last = regexp.MustCompile(`"SessionLifetimeMillis":86\d{6}`).ReplaceAllString(*last, `"SessionLifetimeMillis":1d`)
	s.createToken(nil, nil)
	s.describeTokens(nil)
	s.renewToken(own.HMAC)
	s.expireToken(own.HMAC, -1)

	s.connectAs("bob")
	s.renewToken(own.HMAC)
	s.expireToken(own.HMAC, 1<<62)
	s.connectAs("carol")
	s.expireToken(forCarol.HMAC, 0)
	s.connectAs("bob")
	s.await(func() bool { return s.renewToken(forCarol.HMAC) == 66 }) // DELEGATION_TOKEN_EXPIRED
	s.connectAs("carol")
	s.expireToken(forCarol.HMAC, 1000)
	s.expireToken(forCarol.HMAC, -1)
	s.await(func() bool { return s.describeTokens(nil) == 1 })
}
