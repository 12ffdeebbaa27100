package console

import (
	"fmt"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestRepeatedRequestChangesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		produce := func(id, value string) *httptest.ResponseRecorder {
			return send(f.console, "POST /api/records/produce", `{"topic":"t","record":{"value":"`+value+`"}}`, changeIDHeader, id)
		}
		var concurrent sync.WaitGroup
		for range 3 {
			concurrent.Go(func() { expect(t, produce("first", "a"), 200, `"offset":0`) })
		}
		concurrent.Wait()
		expect(t, produce("first", "a"), 200, `"offset":0`)
		expect(t, produce("first", "b"), 200, `"offset":1`)
		expect(t, produce("second", "a"), 200, `"offset":2`)
		expect(t, produce("", "a"), 200, `"offset":3`)
		expect(t, produce("", "a"), 200, `"offset":4`)
		for range 2 {
			expect(t, send(f.console, "POST /api/topics/delete", `{"topic":"t"}`, changeIDHeader, "third"), 200, "{}")
		}
	})
}

func TestTrimByTimeWithIdleAndEmptyPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 3, Options{})
		at := func(partition int32, year int) *kgo.Record {
			return &kgo.Record{Partition: partition, Timestamp: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}
		}
		time.Sleep(time.Until(time.Date(2000, 1, 2, 0, 0, 0, 0, time.UTC)))
		f.produce(at(0, 1998), at(0, 2000), at(1, 1998), at(1, 1998))
		var trim trimOffsets
		for _, line := range callAPI[[]client.Trim](t, f.console, "POST /api/topics/plan-trim", `{"topic":"t","before":"time","value":"1999-01-01"}`) {
			trim.Offsets = append(trim.Offsets, partitionOffset{line.Topic, line.Partition, line.Before})
		}
		if got := fmt.Sprint(trim.Offsets); got != "[{t 0 1} {t 1 2} {t 2 0}]" {
			t.Fatalf("plan: %s", got)
		}
		f.produce(at(1, 2000), at(2, 2000))
		f.post("topics/trim", trim)
		expect(t, f.post("topics/counts", rowNames{[]string{"t"}}), 200, `{"t":3}`)
	})
}

func TestTimesInEveryUnit(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{})
	expect(t, send(c, "POST /api/topics/create", `{"topic":"t","partitions":1}`), 200, "")
	expect(t, send(c, "POST /api/records/produce", `{"topic":"t","record":{"value":"kept"}}`), 200, "")
	for _, past := range []string{"1700000000", "1700000000000", "1700000000000000", "1700000000000000000", "2023-11-14T22:13Z"} {
		expect(t, send(c, "POST /api/topics/plan-trim", `{"topic":"t","before":"time","value":"`+past+`"}`), 200, `"before":0`)
		expect(t, send(c, "POST /api/records/read", `{"topic":"t","from":"time","at":"`+past+`"}`), 200, "kept")
	}
	expect(t, send(c, "POST /api/topics/plan-trim", `{"topic":"t","before":"time","value":"4000000000"}`), 200, `"before":1`)
	expect(t, send(c, "POST /api/topics/plan-trim", `{"topic":"t","before":"time","value":"17000000000000"}`), 400, "not a Unix time")
	expect(t, send(c, "POST /api/groups/plan-reset", `{"group":"g","to":"time","value":"17000000000000"}`), 400, "not a Unix time")
}

func TestResetRejectsOutdatedPreview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 1)
		reset := func(previewed, offset string) *httptest.ResponseRecorder {
			const list = `[{"topic":"t","partition":0,"offset":%q}]`
			return send(f.console, "POST /api/groups/reset", fmt.Sprintf(`{"group":"victim","previewed":`+list+`,"offsets":`+list+`}`, previewed, offset))
		}
		expect(t, reset("0", "2"), 200, `"result":"reset"`)
		expect(t, reset("0", "1"), 409, "t-0: the committed offset has changed since the preview")
		expect(t, send(f.console, "GET /api/groups/describe?group=victim", ""), 200, `"current":2`)
	})
}

func TestLagOmitsDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startGroupsFixture(t, 1)
		f.post("topics/trim", trimOffsets{[]partitionOffset{{Topic: "t", Offset: 1}}})
		expect(t, send(f.console, "GET /api/groups/describe?group=victim", ""), 200, `"lag":1,"deleted_unread":1`)
		expect(t, send(f.console, "GET /api/groups", ""), 200, `"deleted_unread":1`)
	})
}

func TestHarmfulTopicChangesNeedForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		f.produce(&kgo.Record{Key: []byte("k"), Value: []byte("v")})
		alter := func(fields string) *httptest.ResponseRecorder {
			return send(f.console, "POST /api/topics/alter", `{"topic":"t",`+fields+`}`)
		}
		expectRetention := func(want string) {
			t.Helper()
			expect(t, f.post("topics/retention", rowNames{[]string{"t"}}), 200, `{"t":"`+want+`"}`)
		}
		expect(t, alter(`"configs":["retention.ms=30 days"],"partitions":2`), 200, "")
		expect(t, alter(`"configs":["retention.ms=2"]`), 409, "In topic t, this deletes the records older than 2 milliseconds.")
		expect(t, alter(`"unset":["retention.ms"]`), 409, "older than 7 days")
		expectRetention("30 days")
		expect(t, alter(`"configs":["retention.bytes=1GB"],"force":true`), 200, "")
		expectRetention("30 days or 1 GB per partition")
		expect(t, alter(`"configs":["cleanup.policy=compact"],"force":true`), 200, "")
		expectRetention("no limit")
		expect(t, alter(`"partitions":3`), 409, "Topic t is compacted and has records. With 3 partitions instead of 2")
		expect(t, alter(`"partitions":3,"force":true`), 200, "")
		expect(t, alter(`"partitions":99999999999`), 400, `"partitions: 99999999999 is too large`)
	})
}

func TestOddNamesAreRejectedButStayDeletable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		for _, user := range []string{"bob ", " ", "*", "User:carol"} {
			expect(t, send(f.console, "POST /api/users/set", `{"create":true,"user":"`+user+`"}`), 400, "name")
			existing := []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}
			_, err := kadm.NewClient(f.producer).AlterUserSCRAMs(t.Context(), nil, existing)
			f.check(err)
			f.post("users/delete", userDeletion{User: user})
		}
		expect(t, send(f.console, "POST /api/schemas/register", `{"subject":"users-value ","type":"avro","schema":"\"int\""}`), 400, "ends with a space")
	})
}

func TestDenialsNameThePermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"),
			jockotest.Authorizer("User:admin"))
		c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		cookie := logInAs(c, "SCRAM-SHA-256", "alice", "secret")
		expect(t, send(c, "GET /api/users", "", "Cookie", cookie), 403, `"needs":"DESCRIBE on the cluster"`)
		expect(t, send(c, "GET /api/quotas", "", "Cookie", cookie), 403, `"needs":"DESCRIBE_CONFIGS on the cluster"`)
		expect(t, send(c, "POST /api/topics/delete", `{"topic":"t"}`, "Cookie", cookie), 403, `"needs":"DELETE on the topic"`)

		paths := make(map[string]bool)
		for _, r := range c.routes() {
			paths[r.path] = true
		}
		for _, operations := range []map[string]string{clusterOperations, topicOperations, groupOperations, transactionOperations} {
			for path := range operations {
				if !paths[path] {
					t.Errorf("%s is not a route", path)
				}
			}
		}
	})
}
