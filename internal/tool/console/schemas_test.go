package console

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

// newSchemaBody returns the request for an Avro record with the given fields.
func newSchemaBody(subject, fields string) string {
	body, _ := json.Marshal(newSchema{Subject: subject, Type: "avro", Schema: `{"type":"record","name":"R","fields":[` + fields + `]}`})
	return string(body)
}

const idField = `{"name":"id","type":"long"}`

func TestSchemas(t *testing.T) {
	c := newConsole(t, jockotest.Start(t, jockotest.SchemaRegistry()).Addr(), Options{})
	breaking := newSchemaBody("t-value", `{"name":"coupon","type":"string"}`)
	const produce = `{"topic":"t","value_schema":{"subject":"t-value"},"record":{"value":`
	for _, step := range []struct {
		request, body string
		status        int
		text          string
	}{
		{"POST /api/topics/create", `{"topic":"t"}`, 200, ""},
		{"GET /api/schemas", "", 200, `"subjects":[]`},
		{"POST /api/records/produce", produce + `"{}"}}`, 404, "subject t-value"},
		{"POST /api/schemas/register", newSchemaBody("t-value", idField), 200, `"version":1`},
		{"POST /api/schemas/register", newSchemaBody("other", idField), 200, `"version":1`},
		{"POST /api/schemas/register", newSchemaBody("t-value", idField+`,{"name":"n","type":"int","default":4}`), 200, `"version":2`},
		{"POST /api/schemas/check", breaking, 200, "coupon"},
		{"POST /api/schemas/register", breaking, 400, "coupon"},
		{"GET /api/schemas?topic=t", "", 200, `"subjects":["t-value"]`},
		{"GET /api/schemas/of-topic?topic=t", "", 200, `{"key":false,"value":true}`},
		{"POST /api/schemas/sample", `{"subject":"t-value"}`, 200, `{\"id\":0,\"n\":0}`},
		{"POST /api/schemas/summaries", `{"names":["gone","t-value"]}`, 200, `"avro","version":2,"compatibility":{"value":"BACKWARD"`},
		{"POST /api/schemas/summaries", `{"names":[]}`, 400, "want 1 to 100 names"},
		{"GET /api/schemas/locate?id=1&subject=t-value", "", 200, `{"subject":"t-value","version":1}`},
		{"GET /api/schemas/locate?id=1&subject=t-key", "", 200, `{"subject":"other","version":1}`},
		{"GET /api/topics/partitions?topic=_schemas", "", 200, `"internal":true`},
		{"GET /api/topics", "", 200, `"internal":true`},
		{"POST /api/records/produce", `{"topic":"_schemas","record":{"key":"x"}}`, 400, "internal topic"},
		{"GET /api/schemas?search=OTH", "", 200, `"subjects":["other"]`},
		{"GET /api/schemas/describe?subject=t-value&from=1", "", 200, `\n+      \"name\": \"n\",`},
		{"GET /api/schemas/describe?subject=t-value&version=9", "", 404, ""},
		{"POST /api/records/produce", produce + `"{\"id\":true}"}}`, 400, "value: field id: want long"},
		{"POST /api/records/produce", produce + `"{\"id\":7}"}}`, 200, ""},
		{"POST /api/records/read", `{"topic":"t","from":"oldest"}`, 200, `{\"id\":7,\"n\":4}`},
		{"POST /api/schemas/configure", `{"level":"none"}`, 400, "subject is missing"},
		{"POST /api/schemas/configure", `{"subject":"t-value","level":"none"}`, 200, ""},
		{"POST /api/schemas/check", breaking, 200, `"compatible":true`},
		{"POST /api/schemas/delete", `{"subject":"t-value","version":1}`, 200, ""},
		{"GET /api/schemas/describe?subject=t-value", "", 200, `"versions":[2]`},
		{"POST /api/schemas/delete", `{"subject":"t-value","permanent":true}`, 200, ""},
		{"GET /api/schemas", "", 200, `"subjects":["other"]`},
	} {
		expect(t, send(c, step.request, step.body), step.status, step.text)
	}
}

func TestSchemasWithoutRegistry(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{})
	expect(t, send(c, "GET /api/schemas", ""), 404, "NO_SCHEMA_REGISTRY")
	expect(t, send(c, "GET /api/schemas/of-topic?topic=t", ""), 200, `{"key":false,"value":false}`)
	expect(t, send(c, "POST /api/topics/create", `{"topic":"t"}`), 200, "")
	expect(t, send(c, "POST /api/records/produce", `{"topic":"t","record":{"value_base64":"AAAAAAEO"}}`), 200, "")
	page := send(c, "POST /api/records/read", `{"topic":"t","from":"oldest"}`)
	expect(t, page, 200, `"format":"binary"`)
	if strings.Contains(page.Body.String(), `"error"`) {
		t.Errorf("got %s, want no error", page.Body)
	}
}

// A user gets neither a schema that the console has cached for another, nor the console's access to an external registry.
func TestSchemasHaveTheUsersPermissions(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.Authorizer("User:admin"), jockotest.User("admin", "secret"),
		jockotest.User("bob", "secret"))
	logIn := func(c *Console, user string) string {
		w := send(c, "POST /api/login", `{"mechanism":"SCRAM-SHA-256","user":"`+user+`","password":"secret"}`)
		expect(t, w, 200, "")
		cookie, _, _ := strings.Cut(w.Header().Get("Set-Cookie"), ";")
		return cookie
	}
	c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}})
	admin := logIn(c, "admin")
	bob := logIn(c, "bob")
	const allowBob = `[{"principal":"User:bob","permission":"allow","operation":"read","resource_type":"topic",` +
		`"resource_name":"t","pattern_type":"literal","host":"*"}]`
	const read = `{"topic":"t","from":"oldest"}`
	for _, step := range []struct {
		cookie, request, body string
		status                int
		text                  string
	}{
		{admin, "POST /api/topics/create", `{"topic":"t"}`, 200, ""},
		{admin, "POST /api/acls/create", allowBob, 200, ""},
		{admin, "POST /api/schemas/register", newSchemaBody("private", idField), 200, ""},
		{admin, "POST /api/records/produce", `{"topic":"t","value_schema":{"subject":"private"},"record":{"value":"{\"id\":7}"}}`, 200, ""},
		{admin, "POST /api/records/read", read, 200, `"format":"avro"`},
		{bob, "POST /api/records/read", read, 200, `"format":"binary"`},
		{bob, "GET /api/schemas/of-topic?topic=t", "", 200, `"value":false`},
		{bob, "GET /api/schemas/of-topic?topic=private", "", 403, ""},
		{bob, "POST /api/topics/counts", `{"names":["t"]}`, 200, `{"t":1}`},
		{bob, "POST /api/topics/policies", `{"names":["t"]}`, 200, `{}`},
		{admin, "POST /api/topics/counts", `{"names":["t","gone"]}`, 200, `{"t":1}`},
		{admin, "POST /api/topics/policies", `{"names":["t","gone"]}`, 200, `{"t":"delete"}`},
		{bob, "GET /api/schemas", "", 200, `"subjects":[]`},
		{bob, "GET /api/schemas/describe?subject=private", "", 403, ""},
		{bob, "POST /api/schemas/register", newSchemaBody("t-value", idField), 403, ""},
	} {
		expect(t, send(c, step.request, step.body, "Cookie", step.cookie), step.status, step.text)
	}

	external, err := schemaregistry.NewClient(schemaregistry.Config{URL: b.SchemaRegistryURL(), Username: "admin", Password: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	c = newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}, Registry: external})
	bob = logIn(c, "bob")
	expect(t, send(c, "GET /api/schemas", "", "Cookie", bob), 200, `"subjects":[],"total":0,"changeable":false`)
	expect(t, send(c, "GET /api/schemas/describe?subject=private", "", "Cookie", bob), 403, "need the DESCRIBE permission")
	expect(t, send(c, "GET /api/schemas", "", "Cookie", logIn(c, "admin")), 200, `"subjects":["private"]`)
	expect(t, send(c, "POST /api/schemas/delete", `{"subject":"private"}`, "Cookie", bob), 403, "cannot change schemas")
	expect(t, send(c, "POST /api/schemas/summaries", `{"names":["private"]}`, "Cookie", bob), 200, "{}")
	expect(t, send(c, "POST /api/schemas/sample", `{"subject":"private"}`, "Cookie", bob), 403, "need the DESCRIBE permission")
	expect(t, send(c, "POST /api/schemas/sample", `{"id":1}`, "Cookie", bob), 404, "lack the permission to see")
	expect(t, send(c, "GET /api/schemas/locate?id=1", "", "Cookie", bob), 404, "lack the permission to see")
	expect(t, send(c, "GET /api/schemas/of-topic?topic=private", "", "Cookie", bob), 403, "need the DESCRIBE permission")

	// A registry that rejects the console is not one without subjects.
	external, err = schemaregistry.NewClient(schemaregistry.Config{URL: b.SchemaRegistryURL(), Username: "admin", Password: "wrong"})
	if err != nil {
		t.Fatal(err)
	}
	c = newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}, Registry: external})
	expect(t, send(c, "GET /api/schemas/of-topic?topic=t", "", "Cookie", logIn(c, "bob")), 502, "")
}
