package jockotest_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestTopicPolicy tries each API that creates or changes a topic.
func TestTopicPolicy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("num.partitions", "3"), jockotest.Config("offsets.topic.num.partitions", "5"))
		cl := client(t, b)
		adm := kadm.NewClient(cl)
		ctx := t.Context()
		set := func(name, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: name, Value: &value}} }
		altered := func(r kadm.AlterConfigsResponses, err error) error {
			if err != nil {
				return err
			}
			return r[0].Err
		}
		create := func(name string, partitions int32, configs map[string]*string) error {
			_, err := adm.CreateTopic(ctx, partitions, 1, configs, name)
			return err
		}
		grow := func(name string, partitions int) error {
			r, err := adm.UpdatePartitions(ctx, partitions, name)
			return errors.Join(err, r.Error())
		}
		autoCreate := func(name string) error {
			req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true}
			resp, err := req.RequestWith(ctx, cl)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		assign := func(name string) error {
			resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
			}}}).RequestWith(ctx, cl)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		}
		policy := set("topic.policy", "*: partitions<=2, retention.ms<=604800000, assignment=automatic; "+
			"big.*: partitions<=4, total.partitions<=10; safe.*: replication.factor>=3")
		violation := kerr.PolicyViolation
		for i, step := range []struct{ got, want error }{
			{altered(adm.AlterBrokerConfigs(ctx, policy, 1)), kerr.InvalidRequest},
			{altered(adm.AlterBrokerConfigs(ctx, set("topic.policy", "*: partition<=2"))), kerr.InvalidRequest},
			{altered(adm.AlterBrokerConfigs(ctx, policy)), nil},
			{create("a", 3, nil), violation},
			{create("a", -1, nil), violation},
			{create("a", 1, map[string]*string{"retention.ms": new("-1")}), violation},
			{create("safe.a", 1, nil), violation},
			{assign("a"), violation},
			{autoCreate("a"), violation},
			{create("a", 1, nil), nil},
			{grow("a", 3), violation},
			{grow("a", 2), nil},
			{altered(adm.AlterTopicConfigs(ctx, set("retention.ms", "-1"), "a")), violation},
			{altered(adm.AlterTopicConfigsState(ctx, set("retention.ms", "-1"), "a")), violation},
			{altered(adm.AlterTopicConfigs(ctx, set("retention.ms", "1000"), "a")), nil},
			{autoCreate("big.a"), nil},
			{adm.FindGroupCoordinators(ctx, "g").Error(), nil}, // creates an internal topic
		} {
			if !errors.Is(step.got, step.want) {
				t.Errorf("step %d: got %v, want %v", i, step.got, step.want)
			}
		}

		// Neither one request nor concurrent ones exceed the total: 3 partitions exist, so three more topics fit.
		var created atomic.Int32
		var wg sync.WaitGroup
		for i := range 4 {
			other := kadm.NewClient(client(t, b))
			wg.Go(func() {
				r, _ := other.CreateTopics(ctx, 2, 1, nil, fmt.Sprint("big.b", i), fmt.Sprint("big.c", i))
				for _, topic := range r {
					if topic.Err == nil {
						created.Add(1)
					}
				}
			})
		}
		wg.Wait()
		if created.Load() != 3 {
			t.Errorf("%d topics were created, want 3", created.Load())
		}
		if err := grow("big.a", 4); err != nil {
			t.Errorf("the tenth partition: %v", err)
		}
		if err := create("big.d", 1, nil); !errors.Is(err, violation) {
			t.Errorf("the eleventh partition: %v", err)
		}
	})
}
