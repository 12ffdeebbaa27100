package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/travisjeffery/jocko/internal/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestCluster runs the scripts that need several brokers, each of them in a cluster of its own.
func TestCluster(t *testing.T) {
	of := func(s *testscript.TestScript) *jockotest.Cluster { return s.Value("cluster").(*jockotest.Cluster) }
	testscript.Run(t, testscript.Params{
		Dir: "testdata/cluster",
		Setup: func(e *testscript.Env) error {
			data := t.TempDir()
			cluster := jockotest.StartCluster(t, 3, jockotest.Dir(data))
			e.Values["cluster"] = cluster
			e.Setenv("data", data) // with broker-1, broker-2 and broker-3
			e.Setenv(bootstrapEnv, cluster.Addrs()[0])
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// shut-down N stops a broker, and returns when the cluster knows that it is gone.
			// The name "stop" is taken: it ends a script as passed.
			"shut-down": func(s *testscript.TestScript, _ bool, args []string) {
				id := number(s, args[0])
				of(s).Brokers[id-1].Stop()
				s.Check(await(of(s), func(ctx context.Context, adm client.Client) (bool, error) {
					d, err := client.DescribeCluster(ctx, adm)
					return err == nil && slices.ContainsFunc(d.Brokers, func(b client.Broker) bool {
						return int(b.ID) == id && b.Fenced
					}), err
				}))
			},
			// halt N stops a broker while the others may be too few to notice.
			"halt": func(s *testscript.TestScript, _ bool, args []string) {
				of(s).Brokers[number(s, args[0])-1].Stop()
			},
			// no-controller returns when the first broker knows of no controller.
			"no-controller": func(s *testscript.TestScript, _ bool, _ []string) {
				s.Check(await(of(s), func(ctx context.Context, adm client.Client) (bool, error) {
					d, err := client.DescribeCluster(ctx, adm)
					return err == nil && d.Controller < 0, err
				}))
			},
			// start N starts a broker, and returns when it serves.
			"start": func(s *testscript.TestScript, _ bool, args []string) {
				of(s).Brokers[number(s, args[0])-1].Start()
			},
			// lose N removes all that a broker has on disk.
			"lose": func(s *testscript.TestScript, _ bool, args []string) {
				s.Check(os.RemoveAll(filepath.Join(s.Getenv("data"), "broker-"+args[0])))
			},
			// in-sync TOPIC N returns when all partitions have so many replicas in sync.
			"in-sync": func(s *testscript.TestScript, _ bool, args []string) {
				s.Check(await(of(s), func(ctx context.Context, adm client.Client) (bool, error) {
					topics, _, err := client.DescribeTopics(ctx, adm, args[:1])
					return err == nil && !slices.ContainsFunc(topics[0].Partitions, func(p client.Partition) bool {
						return len(p.ISR) < number(s, args[1])
					}), err
				}))
			},
		},
	})
}

func number(s *testscript.TestScript, arg string) int {
	n, err := strconv.Atoi(arg)
	s.Check(err)
	return n
}

// await asks the first broker until something is so.
func await(c *jockotest.Cluster, so func(context.Context, client.Client) (bool, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	adm, err := client.Open(ctx, client.Options{
		Seeds: c.Addrs()[:1], Timeout: 10 * time.Second, Name: "test", Version: "1",
	})
	if err != nil {
		return err
	}
	defer adm.Close()
	for {
		if is, err := so(ctx, adm); is || err != nil {
			return err
		}
	}
}
