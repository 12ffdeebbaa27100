package console

import (
	"context"
	"net/http"
	"reflect"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

//go:generate go test -run TestTypeScriptTypes -rewrite

// routes returns the API calls that need a session. The application's types in ui/src/types.ts are generated from the
// handlers' signatures.
//
// Names are passed in the query or the body, never in the path, where a group ID such as ".." would be misread.
func (c *Console) routes() []route {
	return []route{
		getPartial("cluster", describeCluster),
		get("health", adminRead, checkHealth),
		get("permissions", adminRead, describePermissions),
		get("doctor", adminRead, runDoctor),
		get("reassignments", adminRead, listReassignments),
		getPartial("offsets", sumEndOffsets),
		get("history", adminRead, describeHistory),

		getPartial("brokers", listBrokers),
		getPartial("brokers/describe", describeBroker),
		getPartial("brokers/log-dirs", describeLogDirs),
		getPartial("brokers/configs", describeBrokerConfigs),
		post("operations/plan", adminRead, planOperation),
		post("operations/apply", change, applyOperation),

		getPartial("disks", describeDisks),
		post("disks/simulate", adminRead, simulate),

		getPartial("topics", listTopics),
		post("topics/counts", adminRead, forRows(countRecords)),
		post("topics/policies", adminRead, forRows(describeCleanupPolicies)),
		post("topics/retention", adminRead, forRows(describeRetention)),
		getPartial("topics/partitions", describePartitions),
		get("topics/configs", adminRead, describeTopicConfigs),
		getPartial("topics/sizes", describeTopicSizes),
		post("topics/plan-trim", adminRead, planTrim),
		post("topics/trim", change, trimRecords),
		post("topics/create", change, createTopic),
		post("topics/alter", change, alterTopic),
		get("topics/undo", adminRead, describeUndo),
		get("topics/use", adminRead, describeTopicUse),
		post("topics/delete", change, deleteTopic),

		post("records/read", pageScan, c.readRecords),
		post("records/tail", tailScan, c.readTail),
		post("records/wait", tailWait, c.waitForRecords),
		post("records/export", pageScan, c.exportRecords),
		get("records/describe", recordScan, c.describeRecord),
		get("records/download", recordScan, c.downloadRecord),
		post("records/produce", recordChange, produceRecord),

		get("schemas", adminRead, listSubjects),
		get("schemas/describe", adminRead, describeSubject),
		post("schemas/summaries", adminRead, forRows(summarizeSubjects)),
		get("schemas/locate", adminRead, locateSchema),
		get("schemas/of-topic", adminRead, findTopicSchemas),
		post("schemas/sample", adminRead, generateSample),
		post("schemas/check", adminRead, checkSchema),
		post("schemas/register", change, registerSchema),
		post("schemas/configure", change, setCompatibility),
		post("schemas/delete", change, deleteSchemas),

		getPartial("groups", c.listGroups),
		getPartial("groups/describe", describeGroup),
		post("groups/plan-reset", adminRead, planReset),
		post("groups/reset", change, resetOffsets),
		post("groups/delete", change, deleteGroup),

		getPartial("transactions", listTransactions),
		post("transactions/terminate", change, terminateTransaction),

		getPartial("clients", listClients),
		getPartial("connectors", listConnectors),

		get("mirrors", adminRead, listMirrors),

		get("backup", adminRead, describeBackup),
		get("backup/contents", adminRead, listBackupContents),
		post("backup/plan-restore", adminRead, planRestore),
		post("backup/restore", change, beginRestore),
		post("backup/progress", adminRead, describeRestores),
		post("backup/cancel", change, cancelRestores),
		get("backup/unlimited", adminRead, listUnlimitedRestores),

		get("users", adminRead, listUsers),
		post("users/set", change, setUser),
		post("users/delete", change, deleteUser),
		get("acls", adminRead, listACLs),
		post("acls/create", change, createACLs),
		post("acls/delete", change, deleteACL),
		get("quotas", adminRead, listQuotas),
		post("quotas/alter", change, alterQuotas),
	}
}

// A route is one call of the API.
type route struct {
	method   string
	path     string // relative to /api/
	class    routeClass
	request  reflect.Type // of the JSON body; nil for GET
	response reflect.Type
	partial  bool // the response is wrapped in a partialResponse
	handle   handler
}

// A routeClass selects the limits of a call, which initLimits defines. The calls for a single record send few admin
// requests, so they do not wait for the limit on admin traffic.
type routeClass int

const (
	change       routeClass = iota // changes the cluster, so a read-only console rejects it
	recordChange                   // like change, with a record in its body
	adminRead                      // sends admin requests that change nothing
	pageScan                       // reads a page of records
	recordScan                     // reads one record
	tailScan                       // reads the next records of a live tail
	tailWait                       // waits until a live tail has records to read
)

func (c routeClass) isChange() bool { return c == change || c == recordChange }

// get returns the route of a call without a body.
func get[Out any](path string, class routeClass, handle func(context.Context, *call) (Out, error)) route {
	return route{
		method: http.MethodGet, path: path, class: class, response: reflect.TypeFor[Out](),
		handle: func(ctx context.Context, c *call) (any, error) { return handle(ctx, c) },
	}
}

// partialResponse is the body of a call that needs several brokers, and succeeds without some of them.
type partialResponse[T any] struct {
	Result     T                  `json:"result"`
	Incomplete *client.Incomplete `json:"incomplete"` // null if Result is complete and current
}

// getPartial returns the route of an adminRead call whose result is valid if its error is a *client.Incomplete.
func getPartial[Out any](path string, handle func(context.Context, *call) (Out, error)) route {
	r := get(path, adminRead, func(ctx context.Context, c *call) (response partialResponse[Out], err error) {
		response.Incomplete, err = client.Gather(ctx, c.adm, func() (err error) {
			response.Result, err = handle(ctx, c)
			return err
		})
		return response, err
	})
	r.response = reflect.TypeFor[Out]()
	r.partial = true
	return r
}

// post returns the route of a call whose body is an In. A malformed body or an unknown field fails the call with
// status 400 before handle runs.
func post[In, Out any](path string, class routeClass, handle func(context.Context, *call, In) (Out, error)) route {
	return route{
		method: http.MethodPost, path: path, class: class,
		request: reflect.TypeFor[In](), response: reflect.TypeFor[Out](),
		handle: func(ctx context.Context, c *call) (any, error) {
			var in In
			if err := decodeJSON(c.body, &in); err != nil {
				return nil, err
			}
			return handle(ctx, c, in)
		},
	}
}

// maxRows is above the size of a table's page.
const maxRows = 100

// rowNames selects the rows of a list that are on display.
type rowNames struct {
	Names []string `json:"names"`
}

// forRows returns the handler for details that would cost too much for a whole list. Its result is keyed by name.
func forRows[T any](describe func(context.Context, *call, []string) (map[string]T, error),
) func(context.Context, *call, rowNames) (map[string]T, error) {
	return func(ctx context.Context, c *call, in rowNames) (map[string]T, error) {
		if len(in.Names) == 0 || len(in.Names) > maxRows {
			return nil, invalidf("want 1 to %d names, not %d", maxRows, len(in.Names))
		}
		return describe(ctx, c, in.Names)
	}
}
