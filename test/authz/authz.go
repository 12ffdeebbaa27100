// Package authz holds the authorization test cases, with the responses that Apache Kafka gave, and runs them against
// a broker. Package broker runs them against Jocko, and the interop module against Kafka.
//
// A case in cases.txt is a request and the permissions that may affect it:
//
//	OffsetCommit v9 READ:GROUP READ:TOPIC
//	{"GroupId": "r-group", ...}
//	----
//	++ => {summary of the response}
//
// The request is sent by one principal for each combination of the permissions being granted (+), missing (.) and
// granted but also denied (-), and by one ("rest") that is denied them and allowed everything else. The ACLs cover
// the resources whose names start with "r-".
//
// A request that starts with "admin" is sent by a super user until it succeeds, before each of those requests. The
// word "retry" repeats a request while it returns UNKNOWN_TOPIC_OR_PARTITION. In a body, $n is a number that is unique
// to the principal and the case, "<id of NAME>" is a topic ID, and "<batch>" and "<transactional batch>" are records.
package authz

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

//go:embed cases.txt
var casesText string

// request is one request of a case.
type request struct {
	key          protocol.Key
	version      int16
	admin, retry bool
	permissions  []string // OPERATION:RESOURCE_TYPE
	body         string
}

// parseCase parses pairs of lines: a header and a JSON body.
func parseCase(b script.Block) (requests []request) {
	for lines := range slices.Chunk(b.Lines, 2) {
		r := request{key: -1, body: lines[1]}
		for _, word := range strings.Fields(lines[0]) {
			version, err := strconv.ParseInt(strings.TrimPrefix(word, "v"), 10, 16)
			switch {
			case word == "admin":
				r.admin = true
			case word == "retry":
				r.retry = true
			case strings.Contains(word, ":"):
				r.permissions = append(r.permissions, word)
			case err == nil:
				r.version = int16(version)
			default:
				r.key = byName[protocol.Key](word)
			}
		}
		requests = append(requests, r)
	}
	return requests
}

// byName returns the code with the given name. It panics if there is none.
func byName[C interface {
	~int8 | ~int16
	String() string
}](name string) C {
	for c := C(0); c < 127; c++ {
		if c.String() == name {
			return c
		}
	}
	panic("BUG: unknown name in cases.txt: " + name)
}

// Permissions returns the APIs that have a case, each with the permissions that its cases vary, as "READ TOPIC".
func Permissions() map[protocol.Key][]string {
	byKey := make(map[protocol.Key][]string)
	for _, b := range script.Parse(casesText) {
		for _, r := range parseCase(b) {
			if r.admin {
				continue
			}
			list := byKey[r.key]
			for _, p := range r.permissions {
				list = append(list, strings.Replace(p, ":", " ", 1))
			}
			byKey[r.key] = list
		}
	}
	return byKey
}

// variants returns the combinations of states for the request's permissions.
func (r request) variants() []string {
	all := []string{""}
	for range r.permissions {
		var longer []string
		for _, v := range all {
			longer = append(longer, v+"+", v+".", v+"-")
		}
		all = longer
	}
	return append(all, "rest")
}

// user returns the user that has the ACLs of a variant, and those ACLs.
func (r request) user(variant string) (name string, acls []acl.ACL) {
	add := func(op auth.Operation, t auth.ResourceType, permission acl.Permission) {
		a := acl.ACL{Type: t, Name: "r-", Pattern: acl.Prefixed, Host: acl.Wildcard, Operation: op, Permission: permission}
		switch t {
		case auth.Cluster:
			a.Name, a.Pattern = auth.ClusterName, acl.Literal
		case auth.DelegationToken:
			a.Name, a.Pattern = acl.Wildcard, acl.Literal
		case auth.User:
			a.Name = "User:r-"
		}
		acls, name = append(acls, a), name+fmt.Sprintf("%d_%d_%d.", permission, op, t)
	}
	for i, p := range r.permissions {
		opName, typeName, _ := strings.Cut(p, ":")
		op, t := byName[auth.Operation](opName), byName[auth.ResourceType](typeName)
		if variant != "rest" && variant[i] != '.' {
			add(op, t, acl.Allow)
		}
		if variant == "rest" || variant[i] == '-' {
			add(op, t, acl.Deny)
		}
	}
	for t := auth.Topic; variant == "rest" && t <= auth.User; t++ {
		add(auth.All, t, acl.Allow)
	}
	name = "u" + name
	for i := range acls {
		acls[i].Principal = "User:" + name
	}
	return name, acls
}

// users returns the ACLs of every user.
func users() map[string][]acl.ACL {
	all := make(map[string][]acl.ACL)
	for _, b := range script.Parse(casesText) {
		for _, r := range parseCase(b) {
			for _, variant := range r.variants() {
				name, acls := r.user(variant)
				all[name] = acls
			}
		}
	}
	return all
}

// Config returns the configs of a broker for Run, which needs a PLAINTEXT and a SASL_PLAINTEXT listener in addition.
// The broker also accepts the given users.
func Config(extraUsers ...string) map[string]string {
	jaas := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for _, name := range append(slices.Sorted(maps.Keys(users())), extraUsers...) {
		jaas += fmt.Sprintf(" user_%s=%q", name, Password)
	}
	return map[string]string{
		"authorizer.class.name":   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":             auth.Anonymous.String(),
		"sasl.enabled.mechanisms": "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": jaas + ";",
		"delegation.token.secret.key":                         "the key of the authorization tests",
		"offsets.topic.num.partitions":                        "1",
		"transaction.state.log.num.partitions":                "1",
		"group.initial.rebalance.delay.ms":                    "0",
		// Members must outlive the cases, however slow the machine.
		"group.share.session.timeout.ms":        "1800000",
		"group.share.max.session.timeout.ms":    "1800000",
		"group.streams.session.timeout.ms":      "1800000",
		"group.streams.max.session.timeout.ms":  "1800000",
		"group.consumer.session.timeout.ms":     "1800000",
		"group.consumer.max.session.timeout.ms": "1800000",
	}
}

// Run runs the cases against a new single-node broker with Config, whose PLAINTEXT and SASL_PLAINTEXT listeners are at
// the given addresses. It reports every difference from the recorded responses, and returns cases.txt with the
// broker's responses.
func Run(t *testing.T, plaintextAddr, saslAddr string) string {
	admin, err := Dial(plaintextAddr, "")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	r := &runner{t: t, admin: admin, saslAddr: saslAddr}
	r.createACLs()
	blocks := script.Parse(casesText)
	for i, b := range blocks {
		if len(b.Lines) == 0 {
			continue
		}
		got := r.runCase(parseCase(b))
		if got != b.Want {
			t.Errorf("%s\ngot:\n%s\nKafka:\n%s", strings.Join(b.Lines, "\n"), got, b.Want)
		}
		blocks[i].Want = got
	}
	return script.Format(blocks)
}

type runner struct {
	t        *testing.T
	admin    Conn
	saslAddr string
	serial   int // the value of $n
}

// await calls f until it returns nil.
func (r *runner) await(f func() error) {
	deadline := time.Now().Add(timeout)
	for err := f(); err != nil; err = f() {
		if time.Now().After(deadline) {
			r.t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// createACLs creates the ACLs of all users. Kafka applies them after it responds, but before the first case's topics.
func (r *runner) createACLs() {
	all := slices.Concat(slices.Collect(maps.Values(users()))...)
	r.await(func() error { return r.admin.CreateACLs(all...) })
}

// runCase returns one line for each distinct response, with the variants that got it.
func (r *runner) runCase(requests []request) string {
	last := requests[len(requests)-1]
	prepare := func() {
		r.serial++
		for _, setup := range requests {
			if setup.admin {
				r.await(func() error { return r.admin.MustSucceed(r.message(setup), setup.version) })
			}
		}
	}
	if last.admin {
		prepare()
		return "ok"
	}
	var summaries []string
	variants := make(map[string][]string)
	for _, variant := range last.variants() {
		prepare()
		user, _ := last.user(variant)
		var summary string
		r.await(func() error {
			if summary = r.send(user, last); last.retry && strings.Contains(summary, "UNKNOWN_TOPIC_OR_PARTITION") {
				return fmt.Errorf("%v as %s: %s", last.key, variant, summary)
			}
			return nil
		})
		if variants[summary] == nil {
			summaries = append(summaries, summary)
		}
		variants[summary] = append(variants[summary], cmp.Or(variant, "none"))
	}
	for i, summary := range summaries {
		summaries[i] = strings.Join(variants[summary], " ") + " => " + summary
	}
	return strings.Join(summaries, "\n")
}

func (r *runner) send(user string, rq request) string {
	c, err := Dial(r.saslAddr, user)
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	response, err := c.Do(r.message(rq), rq.version)
	if err != nil {
		return "connection closed"
	}
	return Summarize(response)
}

var placeholder = regexp.MustCompile(`"<[^>]+>"`)

// message returns the request with its placeholders expanded.
func (r *runner) message(rq request) protocol.Message {
	body := strings.ReplaceAll(rq.body, "$n", "n"+strconv.Itoa(r.serial))
	body = placeholder.ReplaceAllStringFunc(body, func(quoted string) string {
		var value any
		if topic, ok := strings.CutPrefix(strings.Trim(quoted, `"<>`), "id of "); ok {
			value = [16]byte(r.topicID(topic))
		} else {
			value = Batch(strings.Contains(quoted, "transactional"))
		}
		text, _ := json.Marshal(value) // cannot fail for these types
		return string(text)
	})
	m := rq.key.NewRequest()
	m.Default()
	d := json.NewDecoder(strings.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		r.t.Fatalf("%s: %v", body, err)
	}
	return m
}

// Batch returns a batch of one record. A transactional one has a producer ID that no transaction has.
func Batch(transactional bool) []byte {
	b := record.NewBuilder(record.None, 0)
	if transactional {
		b.SetProducer(1<<40, 0, 0, true)
	}
	b.Append(time.Now().UnixMilli(), nil, []byte("value"))
	return b.Build()
}

// topicID waits until the broker knows a topic and returns its ID.
func (r *runner) topicID(name string) (id protocol.UUID) {
	r.await(func() error {
		response, err := r.admin.Do(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &name}}}, 12)
		if err != nil {
			r.t.Fatal(err)
		}
		if id = response.(*protocol.MetadataResponse).Topics[0].TopicId; id == (protocol.UUID{}) {
			return fmt.Errorf("topic %s does not exist", name)
		}
		return nil
	})
	return id
}
