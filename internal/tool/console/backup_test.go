package console

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 1, jockotest.Config("backup.interval.ms", "1000"),
			jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		cluster.CreateTopic("orders", 1)
		c := newClusterConsole(t, cluster)
		awaitText(t, c, "/api/backup", `"topic_count":1`)
		awaitText(t, c, "/api/topics/undo?topic=orders", "jocko backup restore --topic orders")
	})
}

func TestBackupOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterConsole(t, jockotest.StartCluster(t, 1))
		if status := callAPI[backupView](t, c, "GET /api/backup", ""); status.State != client.BackupOff || !status.IsSupported {
			t.Errorf("got %+v, want a backup that is supported and off", status)
		}
		expect(t, send(c, "GET /api/backup/contents", ""), 400, "the backup is off")
		if undo := callAPI[undoView](t, c, "GET /api/topics/undo?topic=orders", ""); undo != (undoView{}) {
			t.Errorf("got %+v, want no undo", undo)
		}
	})
}

// backupFixture is a broker with ACLs and a backup, from which the topic orders with one record has been deleted.
type backupFixture struct {
	t       *testing.T
	console *Console
	addr    string
	options Options
	bucket  string
	admin   string // the cookie of a super user
	deleted deletedTopic
}

func newBackupFixture(t *testing.T) *backupFixture {
	f := &backupFixture{t: t, bucket: filepath.Join(t.TempDir(), "bucket")}
	if err := os.Mkdir(f.bucket, 0o755); err != nil {
		t.Fatal(err)
	}
	b := jockotest.Start(t, jockotest.User("admin", "secret"), jockotest.User("app", "secret"), jockotest.Authorizer("User:admin"),
		jockotest.Config("backup.interval.ms", "10000"), jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(f.bucket)))
	f.addr = b.Addr()
	f.options = Options{Mechanisms: []string{"PLAIN"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}}
	f.console = newConsole(t, f.addr, f.options)
	f.admin = logInAs(f.console, "PLAIN", "admin", "secret")
	f.createOrders("old")
	time.Sleep(30 * time.Second)
	expect(t, f.post("topics/delete", `{"topic":"orders"}`), 200, "{}")

	contents := callAPI[backupContents](t, f.console, "GET /api/backup/contents", "", "Cookie", f.admin)
	if len(contents.DeletedTopics) != 1 || len(contents.Checkpoints) == 0 || !contents.Checkpoints[0].IsExact {
		t.Fatalf("got %+v, want one deleted topic and an exact checkpoint", contents)
	}
	f.deleted = contents.DeletedTopics[0]
	return f
}

// post sends a request as the super user.
func (f *backupFixture) post(path, body string) *httptest.ResponseRecorder {
	return send(f.console, "POST /api/"+path, body, "Cookie", f.admin)
}

func (f *backupFixture) createOrders(value string) {
	f.t.Helper()
	expect(f.t, f.post("topics/create", `{"topic":"orders"}`), 200, "")
	expect(f.t, f.post("records/produce", `{"topic":"orders","record":{"value":"`+value+`"}}`), 200, "")
}

// allow gives the user app a permission.
func (f *backupFixture) allow(operation, kind, name string) {
	f.t.Helper()
	expect(f.t, f.post("acls/create", fmt.Sprintf(`[{"principal":"User:app","permission":"allow","operation":%q,"resource_type":%q,`+
		`"resource_name":%q,"pattern_type":"literal","host":"*"}]`, operation, kind, name)), 200, "")
	synctest.Wait()
}

// expectRestored checks that a topic's restore finishes, and that the topic has the record of the deleted topic.
func (f *backupFixture) expectRestored(topic string) {
	f.t.Helper()
	time.Sleep(30 * time.Second)
	expect(f.t, f.post("backup/progress", `{"topics":["`+topic+`"]}`), 200, `"state":"restored"`)
	expect(f.t, f.post("records/read", `{"topic":"`+topic+`","from":"oldest"}`), 200, `"old"`)
}

func TestRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		if d := f.deleted; d.Topic != "orders" || d.Offsets != 1 || !d.IsFinal {
			t.Errorf("got %+v, want orders as it was at its deletion", d)
		}
		expect(t, f.post("backup/restore", `{}`), 400, "either one topic or all")
		expect(t, f.post("backup/restore", `{"topic":"orders","all":true}`), 400, "either one topic or all")

		request := `{"topic":"` + f.deleted.ID + `"}`
		expect(t, f.post("backup/plan-restore", request), 200, `"result":"planned"`)
		expect(t, f.post("backup/progress", `{"topics":["orders"]}`), 200, "[]")
		expect(t, f.post("backup/restore", request), 200, `"result":"restoring"`)
		f.expectRestored("orders")
		expect(t, f.post("backup/plan-restore", request), 200, `"result":"unchanged"`)

		contents := callAPI[backupContents](t, f.console, "GET /api/backup/contents", "", "Cookie", f.admin)
		checkpoint := fmt.Sprintf(`"backup_id":%q,"checkpoint":"%d"`, contents.BackupID, contents.Checkpoints[0].Number)
		expect(t, f.post("backup/plan-restore", `{"all":true,"skip_existing":true,`+checkpoint+`}`), 200, `"result":"skipped"`)
		expect(t, f.post("backup/restore", `{"topic":"orders","new_name":"copy",`+checkpoint+`}`), 200, `"result":"restoring"`)
		f.expectRestored("copy")
	})
}

func (f *backupFixture) get(path string) *httptest.ResponseRecorder {
	return send(f.console, "GET /api/"+path, "", "Cookie", f.admin)
}

// planReplacement previews the replacement of orders with the deleted topic, and returns the request that executes the preview.
func (f *backupFixture) planReplacement() (preview restorePreview, request string) {
	f.t.Helper()
	fields := `"topic":"` + f.deleted.ID + `","new_name":"orders","replace":true`
	preview = callAPI[restorePreview](f.t, f.console, "POST /api/backup/plan-restore", "{"+fields+"}", "Cookie", f.admin)
	if preview.Replaced == nil || len(preview.Blockers) > 0 || preview.Topics[0].Result != client.ResultPlanned {
		f.t.Fatalf("got %+v, want a planned replacement", preview)
	}
	return preview, "{" + fields + `,"discard_id":"` + preview.Replaced.ID + `"}`
}

// breakBucket makes each request to the bucket fail.
func (f *backupFixture) breakBucket() {
	f.t.Helper()
	if err := errors.Join(os.RemoveAll(f.bucket), os.WriteFile(f.bucket, nil, 0o644)); err != nil {
		f.t.Fatal(err)
	}
}

func TestReplacementDeletesOnlyThePreviewedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		f.createOrders("new")
		const onPurpose = "the selected topic is an earlier one of the same name, and someone has created the existing topic on purpose"
		preview, first := f.planReplacement()
		if r := preview.Replaced; r.Doubt != onPurpose || *r.Offsets != 1 {
			t.Errorf("got %+v, want one offset, and the doubt without flags", r)
		}
		expect(t, f.post("backup/restore", first), 200, `"result":"restoring"`)
		f.expectRestored("orders")
		expect(t, f.get("backup/contents"), 200, `"replaced":true,"restored_as":[]`)
		expect(t, f.get("backup/contents"), 200, `"replaced":false,"restored_as":["orders"]`)

		expect(t, f.post("records/produce", `{"topic":"orders","record":{"value":"since"}}`), 200, "")
		expect(t, f.post("backup/restore", first), 200, `"result":"unchanged"`)
		expect(t, f.post("backup/plan-restore", `{"topic":"`+f.deleted.ID+`"}`), 200, `"name_taken":true,"may_replace":true,"replaced":null`)
		preview, second := f.planReplacement()
		if r := preview.Replaced; !strings.HasPrefix(r.Doubt, "an earlier restore") || *r.Offsets != 2 || second == first {
			t.Errorf("got %+v, want the restored topic with two offsets", r)
		}
		expect(t, f.post("records/read", `{"topic":"orders","from":"oldest"}`), 200, `"since"`)
		expect(t, f.post("backup/restore", second), 200, `"result":"restoring"`)
		f.expectRestored("orders")
		if body := f.post("records/read", `{"topic":"orders","from":"oldest"}`).Body.String(); strings.Contains(body, `"since"`) {
			t.Errorf("the second replacement has kept a record: %s", body)
		}
	})
}

func TestCanceledReplacementKeepsTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		if err := os.RemoveAll(filepath.Join(f.bucket, "records")); err != nil {
			t.Fatal(err)
		}
		f.createOrders("new")
		_, request := f.planReplacement()
		expect(t, f.post("backup/restore", request), 200, `"result":"restoring"`)
		time.Sleep(time.Minute)
		expect(t, f.post("backup/progress", `{"topics":["orders"]}`), 200, `"state":"failed"`)
		expect(t, f.get("backup/unlimited"), 200, "[]")
		if preview, resumed := f.planReplacement(); preview.Replaced.Offsets != nil || resumed != request {
			t.Errorf("got %+v, want the same topic, of unknown size", preview.Replaced)
		}

		expect(t, f.post("backup/cancel", `{}`), 400, "select the topics")
		expect(t, f.post("backup/cancel", `{"topics":["orders"]}`), 200, `{"topics":["orders"]}`)
		expect(t, f.post("backup/progress", `{"topics":["orders"]}`), 200, "[]")
		expect(t, f.post("records/read", `{"topic":"orders","from":"oldest"}`), 200, `"new"`)
	})
}

func TestRestoredTopicIsListedUntilItHasRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		expect(t, f.post("topics/create", `{"topic":"archive","configs":["retention.ms=-1"]}`), 200, "")
		expect(t, f.post("backup/restore", `{"topic":"orders"}`), 200, `"result":"restoring"`)
		f.expectRestored("orders")
		expect(t, f.get("backup/unlimited"), 200, `["orders"]`)
		expect(t, f.post("topics/alter", `{"topic":"orders","configs":["retention.ms=7d"],"force":true}`), 200, "")
		synctest.Wait()
		expect(t, f.get("backup/unlimited"), 200, "[]")
	})
}

func TestUndoFollowsTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		describe := func(topic string) undoView {
			return callAPI[undoView](t, f.console, "GET /api/topics/undo?topic="+topic, "", "Cookie", f.admin)
		}
		f.createOrders("new")
		expect(t, f.post("topics/create", `{"topic":"scratch","configs":["backup.enable=false"]}`), 200, "")
		expect(t, f.post("topics/create", `{"topic":"app-repartition"}`), 200, "")
		time.Sleep(30 * time.Second)
		if u := describe("orders"); !u.IsAssured || !strings.HasSuffix(u.Deletion, "all records.") || u.Trim != trimIsSaved {
			t.Errorf("got %+v, want an undo of all records", u)
		}
		if u := describe("scratch"); u != (undoView{}) {
			t.Errorf("got %+v for an excluded topic, want no undo", u)
		}
		if u := describe("app-repartition"); u.Deletion == "" || u.Trim != "" {
			t.Errorf("got %+v for a repartition topic, want an undo of its deletion only", u)
		}

		f.breakBucket()
		expect(t, f.post("topics/create", `{"topic":"unsaved"}`), 200, "")
		time.Sleep(2 * time.Second)
		for topic, saved := range map[string]string{"orders": "at least the records up to", "unsaved": "no complete copy"} {
			u := describe(topic)
			if u.IsAssured || !strings.Contains(u.Deletion, saved) || strings.Count(u.Deletion, "wait on the disks") != 1 || u.Trim != trimIsAtRisk {
				t.Errorf("got %+v for %s, want %q, and records that wait", u, topic, saved)
			}
		}
	})
}

// The backup has exact checkpoints from before a topic's creation, and a restore of those cannot bring back the topic.
func TestPlanOfInexactTopicAdvisesNoOlderCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		time.Sleep(30 * time.Second)
		records := filepath.Join(f.bucket, "records") // Checkpoints still succeed, but uploads fail.
		if err := errors.Join(os.RemoveAll(records), os.WriteFile(records, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		expect(t, f.post("topics/create", `{"topic":"late"}`), 200, "")
		expect(t, f.post("records/produce", `{"topic":"late","record":{"value":"unsaved"}}`), 200, "")
		time.Sleep(time.Minute)
		plan := callAPI[restorePreview](t, f.console, "POST /api/backup/plan-restore", `{"topic":"late","new_name":"copy"}`, "Cookie", f.admin)
		if len(plan.Topics) != 1 || plan.Topics[0].Inexact == "" || strings.Contains(fmt.Sprint(plan.Notes), "--at") {
			t.Errorf("got %+v, want an inexact topic, and no advice of a checkpoint", plan)
		}
	})
}

func TestRestoreFollowsACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		f.createOrders("new")
		app := logInAs(f.console, "PLAIN", "app", "secret")
		check := func(request, body string, status int, text string) {
			t.Helper()
			expect(t, send(f.console, request, body, "Cookie", app), status, text)
		}
		restore := `{"topic":"` + f.deleted.ID + `"}`
		replace := `{"topic":"` + f.deleted.ID + `","new_name":"orders","replace":true}`
		check("GET /api/backup/contents", "", 403, "CLUSTER_AUTHORIZATION_FAILED")
		check("POST /api/backup/progress", `{"topics":["orders"]}`, 403, "CLUSTER_AUTHORIZATION_FAILED")

		f.allow("describe", "cluster", "kafka-cluster")
		check("GET /api/backup/contents", "", 200, `"deleted_topics":[]`)
		f.allow("describe", "topic", "orders")
		check("GET /api/backup/contents", "", 200, f.deleted.ID)
		check("POST /api/backup/plan-restore", restore, 403, "CLUSTER_AUTHORIZATION_FAILED")
		check("POST /api/backup/restore", restore, 403, "CLUSTER_AUTHORIZATION_FAILED")
		check("POST /api/backup/cancel", `{"topics":["orders"]}`, 403, "ALTER")

		f.allow("alter", "cluster", "kafka-cluster")
		check("POST /api/backup/plan-restore", restore, 200, `"name_taken":true,"may_replace":false`)
		check("POST /api/backup/restore", restore, 200, "has been written to")
		check("POST /api/backup/restore", replace, 403, "TOPIC_AUTHORIZATION_FAILED")

		f.allow("delete", "topic", "orders")
		check("POST /api/backup/plan-restore", restore, 200, `"name_taken":true,"may_replace":true`)
		blocked := callAPI[client.RestorePlan](t, f.console, "POST /api/backup/restore", replace, "Cookie", app)
		replace = strings.Replace(replace, "{", `{"discard_id":"`+blocked.Topics[0].DiscardableID+`",`, 1)
		check("POST /api/backup/restore", replace, 200, `"result":"restoring"`)
		f.expectRestored("orders")
	})
}

func TestReadOnlyConsoleRestoresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		f.options.ReadOnly = true
		c := newConsole(t, f.addr, f.options)
		admin := logInAs(c, "PLAIN", "admin", "secret")
		expect(t, send(c, "GET /api/backup/contents", "", "Cookie", admin), 200, f.deleted.ID)
		expect(t, send(c, "POST /api/backup/plan-restore", `{"topic":"orders"}`, "Cookie", admin), 200, `"result":"planned"`)
		expect(t, send(c, "POST /api/backup/restore", `{"topic":"orders"}`, "Cookie", admin), 403, "read-only")
		expect(t, send(c, "POST /api/backup/cancel", `{"topics":["orders"]}`, "Cookie", admin), 403, "read-only")
		expect(t, send(c, "POST /api/backup/progress", `{"topics":["orders"]}`, "Cookie", admin), 200, "[]")
	})
}

func TestDeletionPromisesOnlySavedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBackupFixture(t)
		f.createOrders("saved")
		time.Sleep(30 * time.Second)
		f.breakBucket()
		expect(t, f.post("records/produce", `{"topic":"orders","record":{"value":"unsaved"}}`), 200, "")
		got := callAPI[deletionResult](t, f.console, "POST /api/topics/delete", `{"topic":"orders"}`, "Cookie", f.admin)
		if !strings.Contains(got.Undo, "the records up to") {
			t.Errorf("got %+v, want the time up to which the backup has the records", got)
		}
	})
}

func TestTieredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 1, jockotest.Config("log.retention.check.interval.ms", "1000"),
			jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		cluster.CreateTopic("orders", 1, jockotest.TopicConfig("remote.storage.enable", "true"), jockotest.TopicConfig("local.retention.ms", "1000"))
		producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(cluster.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("evicted")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)

		c := newClusterConsole(t, cluster)
		awaitText(t, c, "/api/topics/partitions?topic=orders", `"tier":{"local_start":1,"end":1,`)
		awaitText(t, c, "/api/disks", "local.retention.ms evicts them")
		for _, from := range []string{"oldest", "newest"} {
			expect(t, send(c, "POST /api/records/read", `{"topic":"orders","from":"`+from+`"}`), 200, "evicted")
		}
	})
}
