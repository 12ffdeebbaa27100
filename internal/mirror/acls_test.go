package mirror_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/jockotest"
)

var withACLs = jockotest.Authorizer("User:ANONYMOUS")

func deny(user string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Deny("User:" + user).DenyHosts("*").Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
}

func (s *side) createACLs(acls ...*kadm.ACLBuilder) {
	s.t.Helper()
	for _, b := range acls {
		s.mustDo(s.adm.CreateACLs(s.t.Context(), b))
	}
}

func (s *side) revoke(user string) {
	s.t.Helper()
	s.mustDo(s.adm.DeleteACLs(s.t.Context(), allow(user, kadm.OpAny).AnyResource()))
}

// expectACLs lets the mirror settle, and compares all ACLs with "user+allowed user-denied", in sorted order.
func (s *side) expectACLs(want string) {
	s.t.Helper()
	settle()
	all := kadm.NewACLs().Allow().AllowHosts().Deny().DenyHosts().AnyResource().Operations(kadm.OpAny).ResourcePatternType(kadm.ACLPatternAny)
	results, err := s.adm.DescribeACLs(s.t.Context(), all)
	s.must(err)
	signs := map[string]string{"ALLOW": "+", "DENY": "-"}
	var got []string
	for _, a := range results[0].Described {
		got = append(got, strings.TrimPrefix(a.Principal, "User:")+signs[a.Permission.String()]+a.Name)
	}
	slices.Sort(got)
	expect(s.t, "ACLs", strings.Join(got, " "), want)
}

func TestEmptySourceLeavesTheACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newSide(t, []*jockotest.Broker{jockotest.Start(t, withACLs, jockotest.Config("cluster.id", "AAAAAAAAAAAAAAAAAAAAAQ"))})
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t, withACLs, jockotest.SameNetworkAs(source.Broker))})
		source.CreateTopic("t", 1)
		source.createACLs(allow("app", kadm.OpRead).Topics("t", "future").Groups("g"), allow("ops", kadm.OpRead).Topics("*"),
			deny("eve", kadm.OpRead).Topics("*").Groups("g"))
		local.mirror(source)
		const original = "app+future app+g app+t eve-* eve-g ops+*"
		local.expectACLs(original)

		source.Stop()
		source.LoseDisk()
		source.Start()
		local.expectACLs(original)

		// The source governs what is new in it, but not the copy of a topic whose name it reuses.
		source.CreateTopic("t", 1)
		source.CreateTopic("new", 1)
		source.createACLs(allow("stranger", kadm.OpRead).Topics("t", "*"), deny("app", kadm.OpRead).Topics("t").Groups("g"))
		local.Restart()
		local.expectACLs(original + " stranger+new")
		source.revoke("stranger")
		local.expectACLs(original)

		local.mustDo(local.adm.DeleteTopic(t.Context(), "t"))
		local.expectACLs("app-g app-t")
	})
}

func TestPromotionAfterLossKeepsDenials(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		denial := deny("eve", kadm.OpRead).Groups("g")
		source.createACLs(allow("*", kadm.OpRead).Groups("*"), denial)
		local.mirror(source)
		local.whilePaused(func() {
			source.mustDo(source.adm.DeleteTopic(t.Context(), "t"))
			source.mustDo(source.adm.DeleteACLs(t.Context(), denial))
		})
		local.do(protocol.MirrorPromote, force, only("t"))
		local.expectACLs("*+* eve-g")
	}, withACLs)
}

func TestRestoredSourceLeavesTheACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, snapshot := t.TempDir(), t.TempDir()
		source := newSide(t, []*jockotest.Broker{jockotest.Start(t, withACLs, jockotest.Dir(dir))})
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t, withACLs, jockotest.SameNetworkAs(source.Broker))})
		source.CreateTopic("t", 1)
		source.CreateTopic("idle", 1)
		source.Stop()
		source.must(os.CopyFS(snapshot, os.DirFS(dir)))
		source.Start()
		source.createACLs(deny("eve", kadm.OpRead).Topics("t"))
		source.produce("t", "secret")
		local.mirror(source)
		source.Stop()
		source.must(os.RemoveAll(dir))
		source.must(os.CopyFS(dir, os.DirFS(snapshot)))
		source.Start()
		local.Restart() // its first round then precedes the first fetch
		local.expectACLs("eve-t")
		expectText(t, local.status(), "has diverged")
	})
}

func TestFenceSparesPromotedTopic(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("moved", 1)
		source.CreateTopic("t", 1)
		source.createACLs(allow("app", kadm.OpAll).Topics("*").Groups("g"), allow("other", kadm.OpAll).Topics("t").Groups("h"))
		local.mirror(source)
		local.do(protocol.MirrorPromote, only("moved"))

		// Without the denial on g, the grant on all groups would allow more than the source does.
		source.createACLs(deny("*", kadm.OpAll).Topics("moved", "*").Groups("g"), allow("late", kadm.OpRead).Topics("moved", "*").Groups("*", "h"),
			deny("ungranted", kadm.OpAll).Topics("moved").Groups("i"))
		local.expectACLs("*-t app+* app+g late+h late+t other+h other+t")
		for _, user := range []string{"app", "other", "late"} {
			source.revoke(user)
		}
		local.expectACLs("*-t app+g app+moved")
		expectText(t, local.status().Problems, "does not copy the change", "User:*", "User:app")
		expectText(t, local.do(protocol.MirrorPromote, only("t")).Notes, "deny these writes in this cluster too", "User:* on t")

		local.mustDo(local.adm.DeleteACLs(t.Context(), deny("*", kadm.OpAll).Topics("t")))
		local.expectACLs("app+g app+moved")
	}, withACLs)
}

func TestDeletedTopicHindersNoRevocation(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("gone", 1)
		source.CreateTopic("t", 1)
		source.createACLs(allow("app", kadm.OpAll).Topics("gone").Groups("g"), allow("ops", kadm.OpAll).Topics("*").Groups("h"),
			allow("*", kadm.OpDescribe).Topics("*"))
		local.mirror(source)
		source.mustDo(source.adm.DeleteTopic(t.Context(), "gone"))
		source.revoke("app")
		source.revoke("ops")
		source.createACLs(deny("eve", kadm.OpRead).Topics("*"), deny("app", kadm.OpRead).Topics("gone").Groups("h"), allow("late", kadm.OpRead).Topics("*"))
		local.expectACLs("*+* app+g app+gone app-h eve-* late+t ops+gone")

		local.mustDo(local.adm.DeleteTopic(t.Context(), "gone"))
		local.expectACLs("*+* app-gone app-h eve-* late+*")
	}, withACLs)
}

func TestDryRunComparesDefaultAccess(t *testing.T) {
	closed := []jockotest.Option{withACLs}
	open := []jockotest.Option{withACLs, jockotest.Config("allow.everyone.if.no.acl.found", "true")}
	for _, tt := range []struct {
		source, local []jockotest.Option
		want          string
	}{
		{open, closed, "clients are denied the topics and groups that have no ACLs, but the config is true in the source"},
		{closed, open, "anyone can use the topics and groups that have no ACLs, but the config is false in the source"},
		{nil, closed, "the source has no authorizer"},
		{closed, nil, "this cluster has no authorizer"},
		{open, open, "[]"},
		{closed, closed, "[]"},
		{nil, open, "[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := newSide(t, []*jockotest.Broker{jockotest.Start(t, tt.source...)})
			local := newSide(t, []*jockotest.Broker{jockotest.Start(t, append(tt.local, jockotest.SameNetworkAs(source.Broker))...)})
			source.CreateTopic("t", 1)
			expectText(t, fmt.Sprint(local.do(protocol.MirrorCreate, from(source), dryRun).Notes), tt.want)
		})
	}
}
