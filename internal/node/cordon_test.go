package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// TestCordonedLogDirs cordons one log dir and then all of them (KIP-1066).
func TestCordonedLogDirs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{FS: vfs.NewMem()}, config.Map{"log.dirs": "/data,/old"})
		adm := kadm.NewClient(client(t, n))
		set := func(dirs string, want int) {
			t.Helper()
			resps, err := adm.AlterBrokerConfigs(t.Context(),
				[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "cordoned.log.dirs", Value: &dirs}}, int32(n.store.Self()))
			if err != nil || resps[0].Err != nil {
				t.Fatal(err, resps)
			}
			synctest.Wait()
			if got := n.store.Image().Broker(n.store.Self()).Cordoned; len(got) != want {
				t.Fatalf("the controller has cordoned log dirs %v, want %d", got, want)
			}
		}
		set("/old", 1)
		if _, err := adm.CreateTopic(t.Context(), 6, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for _, log := range n.dirs.Logs() {
			if tp := log.TP(); tp.Topic == "t" && log.DirID() != n.dirs.Statuses()[0].ID {
				t.Errorf("%v is in the cordoned log dir", tp)
			}
		}
		var moves kadm.AlterReplicaLogDirsReq
		moves.Add("/old", kadm.TopicsSet{"t": {0: {}}})
		moved, err := adm.AlterAllReplicaLogDirs(t.Context(), moves)
		if err != nil {
			t.Fatal(err)
		}
		moved.Each(func(r kadm.AlterReplicaLogDirsResponse) {
			if !errors.Is(r.Err, kerr.InvalidReplicaAssignment) {
				t.Errorf("move to a cordoned log directory: got %v, want INVALID_REPLICA_ASSIGNMENT", r.Err)
			}
		})

		set("*", 2)
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "u"); !errors.Is(err, kerr.InvalidReplicationFactor) {
			t.Errorf("CreateTopic with all log directories cordoned: got %v, want INVALID_REPLICATION_FACTOR", err)
		}
		set("", 0)
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "u"); err != nil {
			t.Errorf("CreateTopic after uncordoning: %v", err)
		}
	})
}

// A topic created right after the response has no replica on the cordoned broker.
func TestCordonTakesEffectBeforeResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := runCluster(t, 3, nil)
		adm := kadm.NewClient(s.client())
		all := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "cordoned.log.dirs", Value: kadm.StringPtr("*")}}
		for i, alter := range brokerAlterFuncs(adm) {
			left := int16(2 - i)
			if resps, err := alter(testContext(t), all, int32(left+1)); err != nil || resps[0].Err != nil {
				t.Fatal(err, resps)
			}
			resp, err := adm.CreateTopic(testContext(t), 1, left+1, nil, fmt.Sprint("t", i))
			if !errors.Is(err, kerr.InvalidReplicationFactor) {
				t.Errorf("%d replicas on %d remaining brokers: got %v (%s), want INVALID_REPLICATION_FACTOR", left+1, left, err, resp.ErrMessage)
			}
		}
	})
}

// The protocol identifies a log dir by its absolute path, however the configs spell it.
func TestRelativeLogDirs(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{FS: vfs.NewMem()}, config.Map{
			"log.dirs": "./one,two/", "metadata.log.dir": "one", "cordoned.log.dirs": "two",
		})
		createTopic(t, n, "t")
		adm := kadm.NewClient(client(t, n))
		described, err := adm.DescribeBrokerLogDirs(t.Context(), int32(n.store.Self()), nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]error{"one": nil, "two": kerr.InvalidReplicaAssignment} {
			dir := filepath.Join(root, name)
			if _, ok := described[dir]; !ok {
				t.Errorf("got log dirs %v, want %s among them", described, dir)
			}
			moved, err := adm.AlterBrokerReplicaLogDirs(t.Context(), int32(n.store.Self()),
				kadm.AlterReplicaLogDirsReq{dir: {"t": {0: {}}}})
			if err != nil || !errors.Is(moved["t"][0].Err, want) {
				t.Errorf("move to %s: got %v, %v, want %v", dir, moved, err, want)
			}
		}
	})
}

// Shutdown waits for reportCordon, so it must return even if the controller has not recorded a cordon.
func TestShutdownWithUnreportedCordon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{FS: vfs.NewMem()}, config.Map{"log.dirs": "/data,/old"})
		cordoned := run(t, Env{FS: vfs.NewMem()}, config.Map{"log.dirs": "/data,/old", "cordoned.log.dirs": "/old"})
		synctest.Wait()
		n.current.Store(cordoned.current.Load())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.reportCordon(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A mistyped path is rejected, because it would cordon nothing.
func TestCordonOfUnknownDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{FS: vfs.NewMem()}, config.Map{"log.dirs": "/data,/old"})
		both := brokerAlterFuncs(kadm.NewClient(client(t, n)))
		for i, test := range []struct {
			alter alterFunc
			op    kadm.IncrementalOp
			want  error
		}{
			{both[0], kadm.SetConfig, kerr.InvalidRequest},
			{both[0], kadm.AppendConfig, kerr.InvalidRequest},
			{both[0], kadm.SubtractConfig, nil},
			{both[1], kadm.SetConfig, kerr.InvalidRequest},
		} {
			resps, err := test.alter(t.Context(), []kadm.AlterConfig{
				{Op: test.op, Name: "cordoned.log.dirs", Value: kadm.StringPtr("/old,/nope")},
			}, int32(n.store.Self()))
			if err != nil || !errors.Is(resps[0].Err, test.want) {
				t.Errorf("case %d: %v %v, want %v", i, err, resps, test.want)
			}
			if dirs := config.CordonedLogDirs.In(n.current.Load()); len(dirs) > 0 {
				t.Errorf("case %d: got cordoned directories %v, want none", i, dirs)
			}
		}
	})
}

type alterFunc func(context.Context, []kadm.AlterConfig, ...int32) (kadm.AlterConfigsResponses, error)

// brokerAlterFuncs returns the calls that send IncrementalAlterConfigs and AlterConfigs.
func brokerAlterFuncs(adm *kadm.Client) []alterFunc {
	return []alterFunc{adm.AlterBrokerConfigs, adm.AlterBrokerConfigsState}
}

// Only the broker itself knows its log dirs, so other brokers reject the change.
func TestCordonThroughAnotherBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cl := runCluster(t, 3, nil).client()
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "2",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "cordoned.log.dirs", Value: kmsg.StringPtr("/nope")},
			},
		}}
		for _, seed := range cl.SeedBrokers() {
			resp, err := req.RequestWith(testContext(t), seed)
			if err != nil || resp.Resources[0].ErrorCode != kerr.InvalidRequest.Code {
				t.Errorf("%v %+v, want INVALID_REQUEST", err, resp)
			}
		}
	})
}
