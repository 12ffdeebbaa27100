package registry_test

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestDescribeSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startRegistry(t)
		e.expect("POST /subjects/a/versions", orderV1)
		e.expect("POST /subjects/a/versions", orderV2)
		e.expect("POST /subjects/b/versions", orderV1)
		e.expect("PUT /config/b", `{"compatibility":"FULL"}`)
		e.expect("DELETE /subjects/a/versions/1", "")
		e.expect("POST /jocko/subjects", `{"subjects":["missing","b"]}`,
			`[{"versions":[],"compatibilityLevel":"BACKWARD","inherited":true},{"versions":[{"subject":"b","version":1,"id":1`,
			`"compatibilityLevel":"FULL","inherited":false}]`)
		e.expect("POST /jocko/subjects", `{"subjects":["a"],"withTexts":true}`, `[{"versions":[{"subject":"a","version":2`, `note`)
		e.expect("POST /jocko/subjects?deleted=true", `{"subjects":["a"]}`, `[{"versions":[{"subject":"a","version":1`)
		e.expect("POST /jocko/subjects", `{"subjects":["b","a"],"maxBytes":1}`, `"inherited":false}]`)
		e.expectError("POST /jocko/subjects", `{"subjects":[""]}`, 42208)
	})
}

func TestDescribeSubjectsFollowsACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Authorizer("User:admin"),
			jockotest.User("admin", "pw"), jockotest.User("bob", "pw"))
		admin := newKafkaClient(t, b, loginAs(b, "admin")...)
		allow(t, kadm.NewClient(admin), "bob", "orders", kmsg.ACLOperationDescribe)
		e := newTLSEndpoint(t, b, b.TLSConfig())
		e.as("admin", "pw").expect("POST /subjects/salaries-value/versions", orderV1)
		e.as("bob", "pw").expect("POST /jocko/subjects", `{"subjects":["orders-value"]}`, `"versions":[]`)
		e.as("bob", "pw").expectError("POST /jocko/subjects", `{"subjects":["orders-value","salaries-value"]}`, 40301)
	})
}
