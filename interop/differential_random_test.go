//go:build differential

package interop

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// randomScenarios send individual random requests about existing groups and transactions.
var randomScenarios = []scenario{
	{"odd-1", randomRequests},
	{"odd-2", randomRequests},
	{"odd-3", randomRequests},
	{"odd-4", randomRequests},
	{"odd-5", randomRequests},
}

// randomFixture holds the group members and producer that random requests refer to.
type randomFixture struct {
	*runner
	member   *classicMember
	consumer *consumer
	producer *producer
	// log is set if the request affects a partition's log, so it must use the scenario's own partition.
	log bool
}

func randomRequests(p *runner) {
	c := &randomFixture{
		runner: p, member: p.newMember(p.scoped("classic")),
		consumer: p.newConsumer(p.scoped("consumer")), producer: p.newProducer("t"),
	}
	c.member.rebalance = 300
	c.member.joinAndSync()
	c.consumer.join("alpha")
	c.consumer.ackAssignment()
	c.producer.init()
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 3))
	for i := range 22 {
		key := coordinatorAPIs[(p.round*22+i+p.rnd.IntN(3))%len(coordinatorAPIs)]
		req := kmsg.RequestForKey(key)
		if d, ok := req.(interface{ Default() }); ok {
			d.Default()
		}
		anyVersion(p, req)
		c.log = key == int16(kmsg.WriteTxnMarkers) || key == int16(kmsg.DescribeProducers)
		c.fill(reflect.ValueOf(req).Elem(), "")
		p.send(c.avoidBlocking(req))
	}
	p.readConsumerGroup(c.consumer.group)
	p.send(p.offsetFetchRequest(p.scoped("simple"), false))
	c.producer.awaitMarkers()
}

// avoidBlocking modifies a random request so that it does not block. Blocking cases have their own scenarios.
func (c *randomFixture) avoidBlocking(req kmsg.Request) kmsg.Request {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		// A new member's join would wait for the existing member, and a join to a new group would never complete.
		if req.Group == c.member.group && req.MemberID == "" {
			req.MemberID = "nobody"
		}
		req.SessionTimeoutMillis = oneOf[int32](c.runner, 30_000, 30_000, 50)
	case *kmsg.SyncGroupRequest:
		if req.Group == c.member.group && c.rnd.IntN(2) == 0 {
			req.ProtocolType, req.Protocol = nil, nil
		}
	}
	return req
}

func (c *randomFixture) fill(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok && name != "" {
			d.Default()
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "Version" &&
				f.Name != "UnknownTags" {
				c.fill(v.Field(i), f.Name)
			}
		}
	case reflect.Pointer:
		if c.rnd.IntN(2) == 0 {
			return
		}
		v.Set(reflect.New(v.Type().Elem()))
		c.fill(v.Elem(), name)
	case reflect.Slice:
		c.slice(v, name)
	case reflect.Array:
		reflect.Copy(v, reflect.ValueOf(c.topicID(oneOf(c.runner, "alpha", "alpha", "beta",
			"missing"))))
	case reflect.String:
		v.SetString(c.string(name))
	case reflect.Bool:
		v.SetBool(c.rnd.IntN(2) == 0)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if n, ok := c.number(name); ok {
			v.SetInt(n)
		}
	}
}

func (c *randomFixture) slice(v reflect.Value, name string) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		v.SetBytes(oneOf(c.runner, subscription("alpha"), []byte{}, []byte{1, 2, 3}))
		return
	}
	n := oneOf(c.runner, 0, 1, 1, 1, 1, 2)
	if n == 0 && c.rnd.IntN(2) == 0 {
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	for i := range n {
		c.fill(v.Index(i), singular(name))
	}
}

func (c *randomFixture) string(name string) string {
	odd := c.rnd.IntN(6) == 0
	switch name {
	case "Group", "CoordinatorKey":
		if odd {
			return oneOf(c.runner, "", c.runner.scoped("none"), "a b")
		}
		return oneOf(c.runner, c.member.group, c.consumer.group, c.runner.scoped("simple"))
	case "MemberID":
		if odd {
			return oneOf(c.runner, "", "nobody")
		}
		return oneOf(c.runner, c.member.id, c.consumer.id)
	case "Topic", "SubscribedTopicName":
		if c.log {
			return oneOf(c.runner, c.topic, c.topic, "missing", "")
		}
		return oneOf(c.runner, "alpha", "alpha", "beta", "missing", "")
	case "TransactionalID", "TransactionID":
		if odd {
			return oneOf(c.runner, "", c.runner.scoped("none"))
		}
		return c.producer.txn
	case "ProtocolType":
		return oneOf(c.runner, "consumer", "consumer", "", "connect")
	case "Protocol", "Name":
		return oneOf(c.runner, "range", "range", "roundrobin", "")
	case "ServerAssignor":
		return oneOf(c.runner, "uniform", "range", "")
	case "SubscribedTopicRegex":
		return oneOf(c.runner, "al.*", "(", "")
	case "TransactionalIDPattern":
		return oneOf(c.runner, ".*", c.producer.txn, "(")
	case "StatesFilter", "StateFilter":
		return oneOf(c.runner, "Stable", "Empty", "Ongoing", "x")
	case "TypesFilter":
		return oneOf(c.runner, "classic", "consumer", "x")
	}
	return oneOf(c.runner, "", "x")
}

func (c *randomFixture) number(name string) (int64, bool) {
	pick := func(usual int64, others ...int64) (int64, bool) {
		if c.rnd.IntN(3) > 0 {
			return usual, true
		}
		return oneOf(c.runner, others...), true
	}
	switch name {
	case "Partition":
		if c.log {
			return pick(int64(c.partition), 30_000, -1)
		}
		return pick(0, 1, 2, 9, -1)
	case "Generation", "MemberEpoch":
		return pick(int64(oneOf(c.runner, c.member.generation, c.consumer.epoch)), -1, 0, 5, -2)
	case "ProducerID":
		return pick(c.producer.id, -1, 1<<41)
	case "ProducerEpoch":
		return pick(int64(c.producer.epoch), -1, 5)
	case "SessionTimeoutMillis":
		return pick(30_000, 50, 0)
	case "RebalanceTimeoutMillis":
		return pick(500, -1, 0)
	case "TransactionTimeoutMillis":
		return pick(60_000, 0, -1, 1_000_000)
	case "CoordinatorType":
		return pick(0, 1, 2, 3)
	case "Offset":
		return pick(int64(c.rnd.IntN(100)), -1, -2, 0)
	case "LeaderEpoch":
		return pick(-1, 0, 3)
	case "DurationFilterMillis":
		return pick(-1, 0, 1_000_000)
	case "CoordinatorEpoch":
		return pick(0, -1, 5)
	case "TransactionVersion":
		return pick(0, 1, 2)
	case "RetentionTimeMillis":
		return -1, true
	}
	return 0, false
}
