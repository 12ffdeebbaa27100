package registry

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// A route is an endpoint of the REST API.
type route struct {
	pattern string // the method and the path, in which {subject}, {version} and {id} match one segment each
	// needs is the operation that the client needs on the subject's topic or, without a subject, on the cluster.
	needs auth.Operation
	// handle returns a value for encoding as JSON, or a plainText.
	handle func(*call) (any, error)
}

// noOperation marks a route that any authenticated client may use. Its handler applies the ACLs.
const noOperation auth.Operation = 0

var routes = []route{
	{"GET /schemas/ids/{id}", noOperation, (*call).getSchema},
	{"GET /schemas/ids/{id}/schema", noOperation, (*call).getSchemaText},
	{"GET /schemas/ids/{id}/subjects", noOperation, (*call).listSubjectsOfSchema},
	{"GET /schemas/ids/{id}/versions", noOperation, (*call).listVersionsOfSchema},
	{"GET /schemas/guids/{id}", noOperation, (*call).getSchemaByGUID},
	{"GET /schemas/guids/{id}/ids", noOperation, (*call).listIDsOfGUID},
	{"GET /schemas/types", noOperation, constant([]schema.Type{schema.JSON, schema.Protobuf, schema.Avro})},
	{"GET /schemas", noOperation, (*call).listSchemas},

	{"GET /subjects", noOperation, (*call).listSubjects},
	{"POST /subjects/{subject}", noOperation, (*call).findVersion},
	{"DELETE /subjects/{subject}", auth.Delete, (*call).deleteSubject},
	{"GET /subjects/{subject}/metadata", auth.Describe, (*call).findVersionByMetadata},
	{"GET /subjects/{subject}/versions", auth.Describe, (*call).listVersions},
	{"POST /subjects/{subject}/versions", noOperation, (*call).register},
	{"GET /subjects/{subject}/versions/{version}", noOperation, (*call).getVersion},
	{"DELETE /subjects/{subject}/versions/{version}", auth.Delete, (*call).deleteVersion},
	{"GET /subjects/{subject}/versions/{version}/schema", noOperation, (*call).getVersionText},
	{"GET /subjects/{subject}/versions/{version}/referencedby", auth.Describe, (*call).listReferrers},

	{"POST /compatibility/subjects/{subject}/versions", auth.Describe, (*call).testCompatibility},
	{"POST /compatibility/subjects/{subject}/versions/{version}", auth.Describe, (*call).testCompatibility},

	{"GET /config", noOperation, (*call).getConfig},
	{"PUT /config", auth.AlterConfigs, (*call).setConfig},
	{"DELETE /config", auth.AlterConfigs, (*call).deleteConfig},
	{"GET /config/{subject}", auth.Describe, (*call).getConfig},
	{"PUT /config/{subject}", auth.AlterConfigs, (*call).setConfig},
	{"DELETE /config/{subject}", auth.AlterConfigs, (*call).deleteConfig},

	{"GET /mode", noOperation, (*call).getMode},
	{"PUT /mode", auth.AlterConfigs, (*call).setMode},
	{"DELETE /mode", auth.AlterConfigs, (*call).deleteMode},
	{"GET /mode/{subject}", auth.Describe, (*call).getMode},
	{"PUT /mode/{subject}", auth.AlterConfigs, (*call).setMode},
	{"DELETE /mode/{subject}", auth.AlterConfigs, (*call).deleteMode},

	{"POST /jocko/subjects", noOperation, (*call).describeSubjects},

	{"GET /", noOperation, constant(struct{}{})},
	{"POST /", noOperation, constant(struct{}{})},
	{"GET /contexts", noOperation, constant([]string{"."})},
	{"GET /v1/metadata/id", noOperation, (*call).describeCluster},
	{"GET /v1/metadata/version", noOperation, (*call).describeBuild},
	{"GET /v1/metadata/deployment", noOperation, constant(map[string][]string{"attributes": {}})},
	// Confluent's serializers request a topic's associations, and use the subject of its name if there are none.
	{"GET /associations/resources/{id}/{id}", noOperation, constant([]string{})},
}

func constant(v any) func(*call) (any, error) { return func(*call) (any, error) { return v, nil } }

// unsupportedFeatures names the features of Confluent's registry by the first segment of their paths.
var unsupportedFeatures = map[string]string{
	"associations": "Associations", "contexts": "Schema contexts", "dek-registry": "Field-level encryption keys",
	"exporters": "Schema exporters",
}

// plainText is a response that is not encoded.
type plainText string

// A call is a request that the leader of _schemas is serving.
type call struct {
	ctx      context.Context
	registry *Registry
	shard    *coordinator.Shard
	request  *protocol.CallSchemaRegistryRequest
	client   acl.Subject
	route    *route

	// The parameters in the path are empty or 0 if the route has none.
	subject string
	version int32
	id      string
	query   url.Values
}

// serve handles a request. It returns the coordinator's error if the request should be retried.
func (r *Registry) serve(ctx context.Context, req *protocol.CallSchemaRegistryRequest) (protocol.Message, error) {
	shard, err := r.ByPartition(0)
	if err != nil {
		return nil, err
	}
	c := &call{ctx: ctx, registry: r, shard: shard, request: req, client: clientOf(req)}
	result, err := c.handle()
	if e, ok := errors.AsType[*apiError](err); ok {
		return e.response(), nil
	}
	if err != nil {
		return nil, err
	}
	if text, ok := result.(plainText); ok {
		return &protocol.CallSchemaRegistryResponse{Status: http.StatusOK, Body: []byte(text)}, nil
	}
	return &protocol.CallSchemaRegistryResponse{Status: http.StatusOK, Body: marshal(result)}, nil
}

func (c *call) handle() (any, error) {
	if err := c.parseTarget(); err != nil {
		return nil, err
	}
	if err := c.authorizeRoute(); err != nil {
		return nil, err
	}
	return c.route.handle(c)
}

// parseTarget finds the route, and sets the parameters.
func (c *call) parseTarget() (err error) {
	path, query, _ := strings.Cut(c.request.Target, "?")
	if c.query, err = url.ParseQuery(query); err != nil {
		return badRequest.errorf("Invalid query: %v", err)
	}
	if _, err := trimContext(c.query.Get("subject")); err != nil {
		return err
	}
	segments := splitPath(path)
	pathExists := false
	for i := range routes {
		method, pattern := patterns[i].method, patterns[i].segments
		if !matchPath(pattern, segments) {
			continue
		}
		if method == c.request.Method {
			c.route = &routes[i]
			return c.parseParameters(pattern, segments)
		}
		pathExists = true
	}
	switch {
	case pathExists:
		return methodNotAllowed.errorf("HTTP 405 Method Not Allowed")
	case unsupportedFeatures[segments[0]] != "":
		return notPermitted.errorf("%s are not supported.", unsupportedFeatures[segments[0]])
	}
	return notFound.errorf("HTTP 404 Not Found")
}

type parsedPattern struct {
	method   string
	segments []string
}

// patterns has the parsed pattern of each route.
var patterns = func() (all []parsedPattern) {
	for _, r := range routes {
		method, path, _ := strings.Cut(r.pattern, " ")
		all = append(all, parsedPattern{method, splitPath(path)})
	}
	return all
}()

// splitPath drops empty segments, because clients add slashes to URLs that already end in one.
func splitPath(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

func matchPath(pattern, segments []string) bool {
	if len(pattern) != len(segments) {
		return false
	}
	for i, p := range pattern {
		if p[0] != '{' && p != segments[i] {
			return false
		}
	}
	return true
}

func (c *call) parseParameters(pattern, segments []string) error {
	for i, name := range pattern {
		value, err := url.PathUnescape(segments[i])
		if err != nil {
			return badRequest.errorf("Invalid path: %v", err)
		}
		switch name {
		case "{subject}":
			c.subject, err = parseSubject(value)
		case "{version}":
			c.version, err = parseVersion(value)
		case "{id}":
			c.id = value
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// trimContext removes a prefix that selects the default context or all contexts. It rejects any other context.
func trimContext(subject string) (string, error) {
	for _, prefix := range []string{":.:", ":*:"} {
		subject = strings.TrimPrefix(subject, prefix)
	}
	if strings.HasPrefix(subject, contextPrefix) {
		return "", errContexts
	}
	return subject, nil
}

const maxSubjectBytes = 1024

func parseSubject(text string) (string, error) {
	subject, err := trimContext(text)
	if err != nil {
		return "", err
	}
	// Confluent's registry reserves these names.
	isReserved := subject == "__GLOBAL" || subject == "__EMPTY"
	if subject == "" || isReserved || len(subject) > maxSubjectBytes || !utf8.ValidString(subject) ||
		strings.ContainsFunc(subject, unicode.IsControl) {
		return "", invalidSubject.errorf("The subject %.200q is not valid. It needs 1 to %d bytes of UTF-8 without control "+
			"characters, and must not be __GLOBAL or __EMPTY.", text, maxSubjectBytes)
	}
	return subject, nil
}

func parseVersion(text string) (int32, error) {
	if strings.EqualFold(text, "latest") {
		return latest, nil
	}
	number, err := strconv.ParseInt(text, 10, 32)
	if err != nil || number < 1 && number != latest {
		return 0, invalidVersion.errorf("The version '%s' is not valid. Use a number from 1 to 2^31-1, or \"latest\".", text)
	}
	return int32(number), nil
}

// flag returns a Boolean parameter of the query. Python's client capitalizes them.
func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// visibility returns the versions that the query selects.
func (c *call) visibility() visibility {
	switch {
	case c.flag("deletedOnly"):
		return visibility{deleted: true}
	case c.flag("deleted"):
		return withDeleted
	}
	return liveOnly
}

// paginate returns the part of a list that the query's offset and limit select. The result is not nil.
func paginate[T any](c *call, all []T) []T {
	offset, _ := strconv.Atoi(c.query.Get("offset"))
	all = all[min(max(offset, 0), len(all)):]
	if limit, _ := strconv.Atoi(c.query.Get("limit")); limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...)
}

func (c *call) decodeBody(into any) error {
	if err := json.Unmarshal(c.request.Body, into); err != nil {
		return badRequest.errorf("The request's body is not the expected JSON object: %v", err)
	}
	return nil
}

// view runs read on the shard, and returns its result once the state that it saw is committed.
func view[T any](c *call, read func(*state) (T, error)) (T, error) {
	return coordinator.Do(c.ctx, c.shard, func(resp *coordinator.Response[T]) ([]coordinator.Record, error) {
		result, err := read(c.shard.StateMachine().(*state))
		if err == nil {
			resp.Set(result)
		}
		return nil, err
	})
}

// update runs decide on the shard, and returns its result once its records are committed.
func update[T any](c *call, decide func(*state) (T, []coordinator.Record, error)) (T, error) {
	var mayHaveRun atomic.Bool
	result, err := coordinator.Do(c.ctx, c.shard, func(resp *coordinator.Response[T]) ([]coordinator.Record, error) {
		result, records, err := decide(c.shard.StateMachine().(*state))
		if err == nil && len(records) > 0 {
			err = c.checkWrite(records)
		}
		if err != nil {
			return nil, err
		}
		mayHaveRun.Store(true)
		resp.Set(result)
		return records, nil
	})
	if err == nil || !mayHaveRun.Load() {
		return result, err
	}
	c.logChange("schema registry change may have been made", "request", c.route.pattern, "error", err)
	if c.request.Method == http.MethodDelete { // it must not be retried; see Registry.forward
		err = storeError.errorf("The deletion may or may not have been made: %v", err)
	}
	return result, err
}

// checkWrite returns an error unless the client may still make its change, and the log accepts the records.
func (c *call) checkWrite(records []coordinator.Record) error {
	if err := c.authorizeRoute(); err != nil {
		return err
	}
	if err := c.registry.opt.Store.Image().CheckNotBeingCopied(Topic); err != nil {
		return notPermitted.errorf("%s", protocol.Detail(err))
	}
	if err := c.registry.checkTopic(); err != nil {
		return toAPIError(err)
	}
	for _, r := range records {
		if !c.shard.Fits(r) {
			return errSchemaTooLarge
		}
	}
	return c.shard.Check(records)
}
