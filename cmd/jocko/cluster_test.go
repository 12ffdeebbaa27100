package main

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestCluster runs the scripts that need several brokers, each in its own cluster.
func TestCluster(t *testing.T) {
	tier.Integration(t)
	clusterOf := func(s *testscript.TestScript) *jockotest.Cluster { return s.Value("cluster").(*jockotest.Cluster) }
	testscript.Run(t, testscript.Params{
		Dir: "testdata/cluster",
		Setup: func(e *testscript.Env) error {
			data := t.TempDir()
			cluster := jockotest.StartCluster(t, 3, jockotest.Dir(data))
			e.Values["cluster"] = cluster
			e.Setenv("data", data) // contains broker-1, broker-2 and broker-3
			e.Setenv(bootstrapEnv, cluster.Addrs()[0])
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// shut-down N stops a broker and waits until it is fenced. The name "stop" is a testscript builtin that
			// ends the script successfully.
			"await-output": awaitOutput,
			"shut-down": func(s *testscript.TestScript, _ bool, args []string) {
				id := parseIntArg(s, args[0])
				clusterOf(s).Brokers[id-1].Stop()
				s.Check(await(clusterOf(s), func(ctx context.Context, adm client.Client) (bool, error) {
					d, err := client.DescribeCluster(ctx, adm)
					err = new(client.Incomplete).Absorb(err) // the quorum may be lost
					return err == nil && slices.ContainsFunc(d.Brokers, func(b client.Broker) bool {
						return int(b.ID) == id && b.Fenced
					}), err
				}))
			},
			// converge waits until all live brokers return the same metadata. A change is first visible on the broker
			// that handled it, and the next command may connect to another.
			"converge": func(s *testscript.TestScript, _ bool, _ []string) {
				s.Check(await(clusterOf(s), brokersAgree))
			},
			// await TEXT ARG... repeats a jocko command until its output contains TEXT.
			"await": func(s *testscript.TestScript, _ bool, args []string) {
				s.Check(await(clusterOf(s), func(ctx context.Context, _ client.Client) (bool, error) {
					return s.Exec("jocko", args[1:]...) == nil && strings.Contains(s.ReadFile("stdout"), args[0]), ctx.Err()
				}))
			},
			// halt N stops a broker without waiting, for when the rest may have no quorum.
			"halt": func(s *testscript.TestScript, _ bool, args []string) {
				clusterOf(s).Brokers[parseIntArg(s, args[0])-1].Stop()
			},
			// no-controller waits until the first broker reports no controller.
			"no-controller": func(s *testscript.TestScript, _ bool, _ []string) {
				s.Check(await(clusterOf(s), func(ctx context.Context, adm client.Client) (bool, error) {
					d, err := client.DescribeCluster(ctx, adm)
					err = new(client.Incomplete).Absorb(err) // the quorum may be lost
					return err == nil && d.Controller < 0, err
				}))
			},
			// start N starts a broker and waits until it is ready.
			"start": func(s *testscript.TestScript, _ bool, args []string) {
				clusterOf(s).Brokers[parseIntArg(s, args[0])-1].Start()
			},
			// lose N deletes a broker's data directory.
			"lose": func(s *testscript.TestScript, _ bool, args []string) {
				s.Check(os.RemoveAll(filepath.Join(s.Getenv("data"), "broker-"+args[0])))
			},
			// in-sync TOPIC N waits until every partition's ISR has at least N members.
			"in-sync": func(s *testscript.TestScript, _ bool, args []string) {
				s.Check(await(clusterOf(s), func(ctx context.Context, adm client.Client) (bool, error) {
					topics, _, err := client.DescribeTopics(ctx, adm, args[:1])
					err = new(client.Incomplete).Absorb(err) // a partition may be offline
					return err == nil && !slices.ContainsFunc(topics[0].Partitions, func(p client.Partition) bool {
						return len(p.ISR) < parseIntArg(s, args[1])
					}), err
				}))
			},
		},
	})
}

func parseIntArg(s *testscript.TestScript, arg string) int {
	n, err := strconv.Atoi(arg)
	s.Check(err)
	return n
}

// brokersAgree reports whether all live brokers return the same brokers and topics.
func brokersAgree(ctx context.Context, adm client.Client) (bool, error) {
	first, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, adm.Wire)
	if err != nil {
		return false, err
	}
	for _, b := range first.Brokers {
		other, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, adm.Wire.Broker(int(b.NodeID)))
		if err != nil || !reflect.DeepEqual(other.Brokers, first.Brokers) || !reflect.DeepEqual(other.Topics, first.Topics) {
			return false, ctx.Err()
		}
	}
	return true, nil
}

// await polls the first broker until cond is true or fails.
func await(c *jockotest.Cluster, cond func(context.Context, client.Client) (bool, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	adm, err := client.Open(ctx, client.Options{
		Seeds: c.Addrs()[:1], Timeout: 10 * time.Second, Name: "jocko-test", Version: "1",
	})
	if err != nil {
		return err
	}
	defer adm.Close()
	for {
		if ok, err := cond(ctx, adm); ok || err != nil {
			return err
		}
	}
}
