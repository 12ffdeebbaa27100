package broker

import (
	"errors"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// checkRow returns what a row fails to declare, and the declarations that contradict its schema, name or permissions.
func checkRow(a api) (problems []string) {
	require := func(ok bool, problem string) {
		if !ok {
			problems = append(problems, problem)
		}
	}
	require(countTrue(len(a.auth.permissions) > 0, a.auth.publicReason != "") == 1,
		"declare either permissions or that it is public")

	l := a.limits
	require(countTrue(l.trimDuplicates != nil, l.byController, l.inHandler != "", l.unlimitedReason != "") == 1,
		"declare its limits once")
	require(l.unlimitedReason != noArrays || !hasArrays(reflect.TypeOf(a.key.NewRequest())),
		"declare limits for its arrays")
	require(l.unlimitedReason != privileged || slices.Equal(a.auth.permissions, []permission{toAlterCluster}) ||
		slices.Equal(a.auth.permissions, []permission{toClusterAction}),
		"declare limits for unprivileged clients")
	require(l.byController == isLimitedByController(a.key), "agree with controller.CheckRequestSize")

	audit := a.auditing
	require(countTrue(audit.logChanges != nil, audit.inHandler, audit.unauditedReason != "") == 1,
		"declare its auditing once")
	require(audit.unauditedReason == "" || !slices.ContainsFunc(a.auth.permissions, permitsChange),
		"be audited, because it needs a permission to change something")
	require(audit.unauditedReason == "" || !changingVerb.MatchString(a.key.String()),
		"be audited, because it is named after a change")

	require(a.start == nil || l.trimDuplicates == nil && audit.logChanges == nil,
		"not declare functions that an asynchronous handler never calls")
	return problems
}

func countTrue(conditions ...bool) (n int) {
	for _, c := range conditions {
		if c {
			n++
		}
	}
	return n
}

func permitsChange(p permission) bool {
	return slices.Contains([]auth.Operation{auth.Create, auth.Delete, auth.Alter, auth.AlterConfigs, auth.CreateTokens}, p.op)
}

// changingVerb matches the names of administrative changes. Permissions alone would miss some: AlterShareGroupOffsets
// needs only READ, and RenewDelegationToken nothing.
var changingVerb = regexp.MustCompile(
	`^(Alter|Assign|Create|Delete|Elect|Expire|Initialize|Register|Remove|Renew|Unregister|Update|Write)`)

// hasArrays reports whether a generated message has an array, other than bytes, at any depth.
func hasArrays(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Slice:
		return t.Elem().Kind() != reflect.Uint8
	case reflect.Pointer:
		return hasArrays(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if hasArrays(f.Type) {
				return true
			}
		}
	}
	return false
}

// isLimitedByController reports whether the controller rejects a request whose first array is oversized.
func isLimitedByController(key protocol.Key) bool {
	request := key.NewRequest()
	for _, field := range reflect.ValueOf(request).Elem().Fields() {
		if field.Kind() == reflect.Slice && hasArrays(field.Type()) {
			const n = 100_001
			field.Set(reflect.MakeSlice(field.Type(), n, n))
			break
		}
	}
	if m, ok := request.(*protocol.CreateTopicsRequest); ok { // only the limit on bytes applies to its topics
		m.Topics[0].Name = strings.Repeat("a", 249)
		m.Topics = slices.Repeat(m.Topics[:1], len(m.Topics))
	}
	return errors.Is(controller.CheckRequestSize(request), protocol.ErrPolicyViolation)
}

func TestEveryRowIsComplete(t *testing.T) {
	for _, a := range append(table(), adminTable()...) {
		for _, problem := range checkRow(a) {
			t.Errorf("the row of %v must %s", a.key, problem)
		}
	}
}

func TestIncompleteRowsAreDetected(t *testing.T) {
	read := requires(toReadGroup)
	for _, c := range []struct {
		row  interface{ build() api }
		want string
	}{
		{serve((*Broker).heartbeat, requires()).unlimited(noArrays).unaudited(clientTraffic), "either permissions"},
		{serve((*Broker).heartbeat, read).unaudited(clientTraffic), "its limits once"},
		{serve((*Broker).heartbeat, read).unlimited(noArrays), "its auditing once"},
		{serve((*Broker).heartbeat, read).unlimited(noArrays).unaudited(""), "its auditing once"},
		{serve((*Broker).leaveGroup, read).unlimited(noArrays).unaudited(clientTraffic), "for its arrays"},
		{serve((*Broker).leaveGroup, read).unlimited(privileged).unaudited(clientTraffic), "unprivileged"},
		{serve((*Broker).leaveGroup, read).limitedByController().unaudited(clientTraffic), "CheckRequestSize"},
		{serve((*Broker).deleteTopics, read).unlimited(smallResults).auditedInHandler(), "CheckRequestSize"},
		{
			serve((*Broker).offsetDelete, requires(toDeleteGroup)).unlimited(smallResults).unaudited(clientTraffic),
			"needs a permission to change",
		},
		{serve((*Broker).alterShareGroupOffsets, read).unlimited(smallResults).unaudited(readOnly), "named after a change"},
		{
			serveAsync(protocol.Fetch, (*Broker).fetch, read).
				limitDuplicates(func(protocol.Message) {}).unaudited(readOnly),
			"never calls",
		},
	} {
		a := c.row.build()
		if got := checkRow(a); len(got) != 1 || !strings.Contains(got[0], c.want) {
			t.Errorf("%v: got problems %q, want one with %q", a.key, got, c.want)
		}
	}
}

func TestLimitsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	words := regexp.MustCompile(`\w+`).FindAllString(string(page), -1)
	for _, a := range table() {
		if (a.limits.byController || a.limits.trimDuplicates != nil) && !slices.Contains(words, a.key.String()) {
			t.Errorf("docs/reference/limits.md does not mention the limits of %v", a.key)
		}
	}
}
