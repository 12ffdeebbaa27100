package console

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestPermissionsFollowACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("admin", "secret"), jockotest.User("app", "secret"), jockotest.Authorizer("User:admin"))
		c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"PLAIN"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		admin := logInAs(c, "PLAIN", "admin", "secret")
		app := logInAs(c, "PLAIN", "app", "secret")
		expect(t, send(c, "POST /api/topics/create", `{"topic":"t"}`, "Cookie", admin), 200, "")
		const query = "GET /api/permissions?topic=t&group=g"
		expect(t, send(c, query, "", "Cookie", app), 403, "TOPIC_AUTHORIZATION_FAILED")
		allow := func(operation, kind, name string) {
			acl := fmt.Sprintf(`[{"principal":"User:app","permission":"allow","operation":%q,"resource_type":%q,`+
				`"resource_name":%q,"pattern_type":"literal","host":"*"}]`, operation, kind, name)
			expect(t, send(c, "POST /api/acls/create", acl, "Cookie", admin), 200, "")
			synctest.Wait()
		}
		check := func(cookie string, want client.Permissions) {
			t.Helper()
			if got := callAPI[client.Permissions](t, c, query, "", "Cookie", cookie); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		allow("write", "topic", "t")
		allow("read", "group", "g")
		check(app, client.Permissions{Produce: true, ResetOffsets: true, AlterQuotas: true}) // the last is unknown
		allow("describe", "cluster", "kafka-cluster")
		allow("delete", "topic", "t")
		check(app, client.Permissions{Produce: true, ResetOffsets: true, Trim: true, DeleteTopic: true})
		check(admin, client.Permissions{
			AlterCluster: true, AlterQuotas: true, Produce: true, AddPartitions: true, AlterTopicConfigs: true, Trim: true,
			DeleteTopic: true, ResetOffsets: true, DeleteGroup: true,
		})
	})
}
