package registry_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/jockotest"
)

// An endpoint sends requests to one broker's registry.
type endpoint struct {
	t             testing.TB
	url           string
	client        *http.Client
	authorization string
}

func newEndpoint(t testing.TB, b *jockotest.Broker) endpoint { return newTLSEndpoint(t, b, nil) }

func newTLSEndpoint(t testing.TB, b *jockotest.Broker, config *tls.Config) endpoint {
	transport := &http.Transport{TLSClientConfig: config, DialContext: b.Dial}
	t.Cleanup(transport.CloseIdleConnections)
	return endpoint{t: t, url: b.SchemaRegistryURL(), client: &http.Client{Transport: transport}}
}

func startRegistry(t testing.TB, opts ...jockotest.Option) endpoint {
	return newEndpoint(t, jockotest.Start(t, append(opts, jockotest.SchemaRegistry())...))
}

// send takes a request as "METHOD /target".
func (e endpoint) send(request, body string) (status int, response string, err error) {
	method, target, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, e.url+target, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Authorization", e.authorization)
	resp, err := e.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// expect checks that a request succeeds with a response that contains each of want.
func (e endpoint) expect(request, body string, want ...string) string {
	e.t.Helper()
	return e.check(request, body, http.StatusOK, want)
}

// expectError checks that a request fails with an error code, and with a message that contains each of want.
func (e endpoint) expectError(request, body string, code int, want ...string) {
	e.t.Helper()
	status := code
	if code > 999 {
		status /= 100
	}
	e.check(request, body, status, append(want, fmt.Sprintf(`"error_code":%d,`, code)))
}

func (e endpoint) check(request, body string, wantStatus int, want []string) string {
	e.t.Helper()
	status, response, err := e.send(request, body)
	if err != nil || status != wantStatus {
		e.t.Fatalf("%s: status %d, want %d: %.500s %v", request, status, wantStatus, response, err)
	}
	for _, text := range want {
		if !strings.Contains(response, text) {
			e.t.Fatalf("%s: response %.500s lacks %s", request, response, text)
		}
	}
	return response
}

// body returns a request with a schema and further members, such as `"id":5`.
func body(schema string, members ...string) string {
	quoted, _ := json.Marshal(schema)
	return "{" + strings.Join(append(members, `"schema":`+string(quoted)), ",") + "}"
}

func avroRecord(fields ...string) string {
	return `{"type":"record","name":"Order","fields":[` + strings.Join(fields, ",") + `]}`
}

const (
	idField       = `{"name":"id","type":"long"}`
	optionalField = `{"name":"note","type":"string","default":""}`
	requiredField = `{"name":"note","type":"string"}`
	moneySchema   = `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`
	moneyField    = `{"name":"price","type":"Money"}`
	refersToMoney = `"references":[{"name":"Money","subject":"common/money.avsc","version":1}]`
	moneyPath     = "/subjects/common%2Fmoney.avsc"
)

var (
	orderV1 = body(avroRecord(idField))
	orderV2 = body(avroRecord(idField, optionalField))
)

func TestContentNegotiation(t *testing.T) {
	const v1, unversioned, plain = "application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"
	e := startRegistry(t)
	for want, headers := range map[string][]string{
		v1:          {"", "*/*", "text/html", plain + ", " + v1, plain + ", */*", plain + ";q=0.5, application/*", plain + ";q=NaN"},
		unversioned: {unversioned, plain + "," + unversioned},
		plain:       {plain, "Application/JSON; charset=utf-8", v1 + "; q=0.9, " + plain, "*/*;q=.2, " + plain, "text/html\n" + plain},
	} {
		for _, accept := range headers {
			for _, path := range []string{"/config", "/subjects/missing/versions"} {
				req, _ := http.NewRequest(http.MethodGet, e.url+path, nil)
				req.Header["Accept"] = strings.Split(accept, "\n")
				resp, err := e.client.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if got := resp.Header.Get("Content-Type"); got != want {
					t.Errorf("%s with Accept %q has the type %s, want %s", path, accept, got, want)
				}
			}
		}
	}
}

func TestResponseDetails(t *testing.T) {
	e := startRegistry(t)
	e.expect("GET /v1/metadata/version", "", `"version":"1.`, `"commitId"`)
	e.expect("GET /v1/metadata/deployment", "", `{"attributes":[]}`)
	e.expect("POST /", "{}", "{}")
	e.expectError("POST /compatibility/subjects/a/versions/1", orderV1, 40402)

	e.expect("POST "+moneyPath+"/versions", body(moneySchema))
	for _, subject := range []string{"a", "b", "c"} {
		e.expect("POST /subjects/"+subject+"/versions", body(avroRecord(moneyField), refersToMoney))
	}
	e.expect("DELETE /subjects/a", "")
	e.expect("GET /schemas/ids/2?subject=a", "", `"subject":"a","version":1,"deleted":true`)
	e.expect("GET /schemas/ids/2?subject=c", "", `"subject":"c","version":1,"deleted":false`)
	e.expect("GET /schemas/ids/2?subject=other", "", `"subject":"b"`)
	e.expect("DELETE /subjects/b", "")
	e.expect("DELETE /subjects/c", "")
	e.expect("GET "+moneyPath+"/versions/1/referencedby?deleted=true", "", "[2]")

	e.expect("PUT /config", `{"compatibility":"FULL"}`)
	e.expect("PUT /config/a", `{"normalize":true}`)
	e.expect("GET /config/a", "", `{"compatibilityLevel":"FULL","normalize":true}`)
}

func TestRegisterAndRead(t *testing.T) {
	e := startRegistry(t)
	e.expect("GET /subjects", "", "[]")
	// The GUID is the MD5 of the stored text, including its quotes.
	e.expect("POST /subjects/orders-key/versions", body(`{"type": "string"}`),
		`"version":1,"id":1,"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schemaType":"AVRO","schema":"\"string\""`)
	e.expect("POST /subjects/orders-value/versions", orderV1, `"version":1,"id":2`)
	e.expect("POST /subjects/orders-value/versions", orderV2, `"version":2,"id":3`)
	e.expect("POST /subjects/orders-value/versions", body(" "+avroRecord(idField)), `"version":1,"id":2`)
	e.expect("POST /subjects/archive-value/versions", orderV2, `"version":1,"id":3`)

	e.expect("GET //subjects/", "", `["archive-value","orders-key","orders-value"]`)
	e.expect("GET /subjects?subjectPrefix=orders&offset=1&limit=5", "", `["orders-value"]`)
	e.expect("GET /subjects/orders-value/versions", "", "[1,2]")
	e.expect("GET /subjects/:.:orders-value/versions/latest", "", `"subject":"orders-value","version":2,"id":3`)
	e.expect("GET /subjects/orders-value/versions/1/schema", "", avroRecord(idField))
	e.expect("POST /subjects/orders-value", orderV1, `"version":1,"id":2`)
	e.expect("GET /schemas/ids/2?subject=orders-value&fetchMaxId=True", "", `"maxId":3`, `\"Order\"`)
	e.expect("GET /schemas/ids/2/schema", "", avroRecord(idField))
	e.expect("GET /schemas/ids/3/subjects", "", `["archive-value","orders-value"]`)
	e.expect("GET /schemas/ids/3/versions", "", `[{"subject":"archive-value","version":1},{"subject":"orders-value","version":2}]`)
	e.expect("GET /schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5d", "", `"schema":"\"string\""`)
	e.expect("GET /schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5d/ids", "", `[{"context":".","id":1}]`)
	e.expect("GET /schemas?subjectPrefix=orders-v&latestOnly=true", "", `[{"subject":"orders-value","version":2`)
	e.expect("GET /associations/resources/-/orders?resourceType=topic", "", "[]")

	e.expectError("GET /subjects/missing/versions", "", 40401)
	e.expectError("GET /subjects/missing/versions/1", "", 40401)
	e.expectError("GET /subjects/orders-value/versions/3", "", 40402)
	e.expectError("GET /subjects/orders-value/versions/0", "", 42202)
	e.expectError("GET /schemas/ids/4", "", 40403)
	e.expectError("POST /subjects/missing", orderV1, 40401)
	e.expectError("POST /subjects/archive-value", orderV1, 40403)
}

func TestNormalization(t *testing.T) {
	e := startRegistry(t)
	first, second := body(`{"type":"string","a":1,"b":2}`), body(`{"type":"string","b":2,"a":1}`)
	e.expect("POST /subjects/plain/versions", first, `"id":1`)
	e.expect("POST /subjects/plain/versions?normalize=true", second, `"id":1`)
	e.expect("POST /subjects/plain/versions", second, `"id":1`)
	e.expect("POST /subjects/other/versions", second, `"id":2`)
	e.expect("PUT /config", `{"normalize":true}`, `{"normalize":true}`)
	e.expect("POST /subjects/normalized/versions", second, `"id":1`)
}

func TestCompatibilityLevels(t *testing.T) {
	e := startRegistry(t)
	// Each is tried after the versions {id} and {id, note with a default}.
	candidates := []string{
		body(avroRecord(idField, requiredField)),                              // reads only the latest
		body(avroRecord(optionalField)),                                       // is read by neither
		body(avroRecord(idField, `{"name":"other","type":"int"}`)),            // reads neither
		body(avroRecord(idField, `{"name":"note","type":"int","default":0}`)), // conflicts only with the latest
	}
	for level, want := range map[string][]bool{
		"NONE":                {true, true, true, true},
		"BACKWARD":            {true, true, false, false},
		"BACKWARD_TRANSITIVE": {false, true, false, false},
		"FORWARD":             {true, false, true, false},
		"FORWARD_TRANSITIVE":  {true, false, true, false},
		"FULL":                {true, false, false, false},
		"FULL_TRANSITIVE":     {false, false, false, false},
	} {
		for i, candidate := range candidates {
			subject := fmt.Sprint(level, i)
			e.expect("PUT /config/"+subject, `{"compatibility":"`+strings.ToLower(level)+`"}`, `{"compatibility":"`+level+`"}`)
			e.expect("POST /subjects/"+subject+"/versions", orderV1)
			e.expect("POST /subjects/"+subject+"/versions", orderV2)
			e.expect("POST /compatibility/subjects/"+subject+"/versions", candidate, fmt.Sprint(`"is_compatible":`, want[i]))
			if want[i] {
				e.expect("POST /subjects/"+subject+"/versions", candidate, `"version":3`)
			} else {
				e.expectError("POST /subjects/"+subject+"/versions", candidate, 40901, level)
			}
		}
	}
	e.expect("POST /compatibility/subjects/BACKWARD2/versions/1", candidates[0], `"is_compatible":false`, "version 1", "note")
	e.expect("POST /compatibility/subjects/BACKWARD2/versions/1", candidates[3], `"is_compatible":true`)
	e.expect("POST /compatibility/subjects/new/versions/latest", orderV1, `"is_compatible":true`)
	e.expectError("POST /compatibility/subjects/BACKWARD2/versions/7", orderV1, 40402)
	e.expectError("POST /subjects/FULL1/versions", body(`{}`, `"schemaType":"JSON"`), 40901, "type JSON")
}

func TestConfig(t *testing.T) {
	e := startRegistry(t)
	e.expect("GET /config", "", `{"compatibilityLevel":"BACKWARD"}`)
	e.expectError("GET /config/orders", "", 40408)
	e.expect("PUT /config", `{"compatibility":"FULL","defaultRuleSet":null,"alias":""}`)
	e.expect("GET /config/orders?defaultToGlobal=true", "", `{"compatibilityLevel":"FULL"}`)
	e.expect("PUT /config/orders", `{"compatibility":"NONE"}`)
	e.expect("PUT /config/orders", `{"normalize":true}`)
	e.expect("GET /config/orders", "", `{"compatibilityLevel":"NONE","normalize":true}`)
	e.expect("DELETE /config/orders", "", `"NONE"`)
	e.expectError("DELETE /config/orders", "", 40401)
	e.expect("DELETE /config", "", `"FULL"`)
	e.expect("GET /config", "", `"BACKWARD"`)
	e.expectError("PUT /config", `{"compatibility":"SIDEWAYS"}`, 42203, "FULL_TRANSITIVE")
	e.expectError("PUT /config", `{}`, 42203)
	e.expectError("PUT /config", `{"compatibility":"NONE","validateRules":true}`, 42205, "validateRules")
}

func TestDeletion(t *testing.T) {
	e := startRegistry(t)
	e.expect("POST /subjects/orders/versions", orderV1)
	e.expect("POST /subjects/orders/versions", orderV2)
	e.expect("PUT /config/orders", `{"compatibility":"FULL"}`)
	e.expectError("DELETE /subjects/orders/versions/2?permanent=true", "", 40407)
	e.expect("DELETE /subjects/orders/versions/latest", "", "2")
	e.expectError("DELETE /subjects/orders/versions/2", "", 40406)
	e.expectError("GET /subjects/orders/versions/2", "", 40402)
	e.expect("GET /subjects/orders/versions/2?deleted=true", "", `"deleted":true`)
	e.expect("GET /schemas/ids/2", "") // records outlive the soft deletion of their schemas
	e.expect("GET /subjects?deletedOnly=true", "", "[]")
	e.expect("POST /subjects/orders/versions", orderV2, `"version":3,"id":2`)

	e.expectError("DELETE /subjects/orders?permanent=true", "", 40405)
	e.expect("DELETE /subjects/orders", "", "[1,3]")
	e.expectError("DELETE /subjects/orders", "", 40404)
	e.expectError("GET /config/orders", "", 40408)
	e.expect("GET /subjects", "", "[]")
	e.expect("GET /subjects?deleted=true", "", `["orders"]`)
	e.expect("DELETE /subjects/orders/versions/1?permanent=true", "", "1")
	e.expectError("GET /schemas/ids/1", "", 40403)
	e.expect("DELETE /subjects/orders?permanent=true", "", "[2,3]")
	e.expectError("DELETE /subjects/orders", "", 40401)
	e.expect("POST /subjects/orders/versions", orderV2, `"version":1,"id":3`)
}

func TestReferences(t *testing.T) {
	e := startRegistry(t)
	order := body(avroRecord(moneyField), refersToMoney)
	e.expectError("POST /subjects/orders/versions", order, 42201, "common/money.avsc")
	e.expect("POST "+moneyPath+"/versions", body(moneySchema), `"subject":"common/money.avsc"`)
	e.expectError("POST /subjects/orders/versions", body(avroRecord(moneyField)), 42201, "Money")
	e.expect("POST /subjects/orders/versions", strings.Replace(order, `"version":1`, `"version":-1`, 1), `"id":2`, refersToMoney)
	e.expect("POST /subjects/orders", order, `"id":2`)
	e.expect("GET /schemas/ids/2?format=resolved", "", "cents")
	e.expect("GET "+moneyPath+"/versions/1/referencedby", "", "[2]")

	e.expectError("DELETE "+moneyPath, "", 42206)
	e.expectError("DELETE "+moneyPath+"/versions/1", "", 42206)
	e.expect("DELETE /subjects/orders", "")
	e.expect("DELETE "+moneyPath, "")
	e.expectError("POST /subjects/other/versions", order, 42201)
	e.expectError("DELETE "+moneyPath+"?permanent=true", "", 42206)
	e.expect("DELETE /subjects/orders?permanent=true", "")
	e.expect("DELETE "+moneyPath+"?permanent=true", "")
}

// A shared type evolves, while another referenced schema still names its first version.
func TestOwnReferenceWins(t *testing.T) {
	e := startRegistry(t)
	e.expect("PUT /config/common%2Fmoney.avsc", `{"compatibility":"NONE"}`)
	e.expect("POST "+moneyPath+"/versions", body(moneySchema))
	e.expect("POST "+moneyPath+"/versions", body(strings.Replace(moneySchema, "long", "string", 1)))
	e.expect("POST /subjects/item/versions", body(`{"type":"record","name":"Item","fields":[`+moneyField+`]}`, refersToMoney))
	const item = `{"name":"Item","subject":"item","version":1}`
	for i, references := range []string{`"references":[%s,` + item + `]`, `"references":[` + item + `,%s]`} {
		order := func(version int) string {
			money := fmt.Sprintf(`{"name":"Money","subject":"common/money.avsc","version":%d}`, version)
			return body(avroRecord(moneyField, `{"name":"item","type":"Item"}`), fmt.Sprintf(references, money))
		}
		register := fmt.Sprintf("POST /subjects/orders%d/versions", i)
		e.expect(register, order(1))
		e.expectError(register, order(2), 40901, "cents")
	}
}

func TestModes(t *testing.T) {
	e := startRegistry(t)
	e.expect("POST /subjects/orders/versions", orderV1)
	e.expectError("POST /subjects/orders/versions", body(`"int"`, `"id":50`), 42205, "IMPORT")
	e.expectError("GET /mode/orders", "", 40409)
	e.expectError("PUT /mode", `{"mode":"FAST"}`, 42204)

	e.expect("PUT /mode", `{"mode":"READONLY"}`)
	e.expect("GET /mode/orders?defaultToGlobal=true", "", `{"mode":"READONLY"}`)
	e.expect("POST /subjects/orders/versions", orderV1, `"id":1`)
	e.expectError("POST /subjects/orders/versions", orderV2, 42205)
	e.expectError("DELETE /subjects/orders", "", 42205)
	e.expectError("PUT /config/orders", `{"compatibility":"NONE"}`, 42205)
	e.expect("PUT /mode/orders", `{"mode":"READWRITE"}`)
	e.expect("POST /subjects/orders/versions", orderV2)
	e.expect("PUT /mode", `{"mode":"READONLY_OVERRIDE"}`)
	e.expectError("DELETE /subjects/orders", "", 42205)
	e.expect("DELETE /mode/orders", "", "READWRITE")

	e.expectError("PUT /mode", `{"mode":"IMPORT"}`, 42205, "force")
	e.expect("PUT /mode?force=true", `{"mode":"IMPORT"}`)
	e.expectError("POST /subjects/orders/versions", body(`"int"`), 42205, "must give the schema's id")
	e.expectError("POST /subjects/orders/versions", body(`"int"`, `"id":1`), 42205, "id 1")
	e.expectError("POST /subjects/orders/versions", body(`"int"`, `"id":50,"version":2`), 42205, "Version 2")
	for range 2 {
		e.expect("POST /subjects/orders/versions", body(`"int"`, `"id":50,"version":7`), `"version":7,"id":50`)
	}
	e.expect("POST /subjects/copy/versions", body(`"int"`, `"id":40`), `"guid":"ef524ea1-b91e-7317-3d93-8ade36c1db32"`)
	e.expect("GET /schemas/guids/ef524ea1-b91e-7317-3d93-8ade36c1db32/ids", "", `"id":40`, `"id":50`)
	e.expect("DELETE /mode", "", "IMPORT")
	e.expect("POST /subjects/orders/versions", body(`"long"`), `"version":8,"id":51`)
}

func TestMetadata(t *testing.T) {
	e := startRegistry(t)
	const owner = `"metadata":{"properties":{"owner":"sales"}}`
	e.expect("POST /subjects/orders/versions", body(avroRecord(idField), `"metadata":{"tags":{}},"ruleSet":null`), `"id":1`)
	e.expect("POST /subjects/orders/versions", body(avroRecord(idField), owner), `"id":2`, owner)
	e.expect("POST /subjects/orders/versions", orderV2, `"id":3`, owner)
	e.expect("POST /subjects/orders/versions", orderV2, `"id":3`)
	e.expect("GET /subjects/orders/metadata?key=owner&value=sales", "", `"id":3`)
	e.expectError("GET /subjects/orders/metadata?key=owner&value=legal", "", 40403)
	e.expect("POST /subjects/blank/versions", body(`"int"`, `"metadata":{"properties":{"owner":""}}`), `"owner":""`)
}

func TestBadRequestsChangeNothing(t *testing.T) {
	e := startRegistry(t)
	const register = "POST /subjects/orders/versions"
	e.expectError(register, `{"schema":`, 400)
	e.expectError(register, avroRecord(idField), 42201, "Empty schema")
	e.expectError(register, body(`{"type":"nothing"}`), 42201, "nothing")
	e.expectError(register, body(avroRecord(`{"name":"n","type":"int","default":"x"}`)), 42201, "default")
	e.expectError(register, body(`"int"`, `"schemaType":"XML"`), 42201, "XML")
	e.expectError(register, body(strings.Repeat("[", 1<<20)), 42201)
	e.expectError(register, body(`{"type":"string","note":"`+strings.Repeat("x", 2<<20)+`"}`), 42209, "max.message.bytes")
	e.expectError(register, body(`"int"`, `"ruleSet":{"domainRules":[{"name":"encrypt"}]}`), 42210, "ruleSet")
	e.expectError("POST /subjects/:.test:orders/versions", orderV1, 42205, "contexts")
	e.expectError("GET /schemas/ids/1?subject=:.test:", "", 42205, "contexts")
	e.expectError("GET /contexts/.test/subjects", "", 42205, "contexts")
	e.expectError("PUT /config", `{"compatibility":"NONE","alias":"other"}`, 42205, "alias")
	e.expectError("POST /subjects/a%00b/versions", orderV1, 42208)
	e.expectError("PATCH /subjects", "", 405)
	e.expectError("GET /nothing", "", 404)
	e.expect("GET /subjects?deleted=true", "", "[]")
	e.expect(register, orderV1, `"id":1`)
}
