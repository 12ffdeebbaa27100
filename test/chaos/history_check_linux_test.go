package chaos

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// verify ends all faults, stops the clients and compares their results with the cluster's state.
func (h *history) verify() {
	t := h.t
	h.heal()
	healed := time.Now()
	h.awaitFullISR()
	took := time.Since(healed)
	times := fmt.Sprintf("after the last fault all replicas were in sync in %.1f s", took.Seconds())
	reached := func(what string) { times += fmt.Sprintf(", %s in %.1f s", what, time.Since(healed).Seconds()) }
	if took > time.Minute {
		t.Errorf("replicas took %v to get in sync after the last fault, want at most 1m", took)
	}
	h.load.Pause()
	h.load.Finish()
	reached("all records were acknowledged")
	if err := <-h.input; err != nil {
		t.Errorf("producing the bank's input: %v", err)
	}
	h.endBank(reached)
	h.awaitFullISR() // covers failures that were not yet detected earlier
	ends := h.ends()
	for _, err := range []error{h.follower.waitUntil(ends), h.group.waitUntil(ends)} {
		if err != nil {
			t.Errorf("%v: %v", Lost, err)
		}
	}
	reached("all were read")
	h.group.end()
	h.follower.client.Close()
	<-h.follower.done
	h.checkOffsets()
	found := append(h.group.unseen(), h.group.history.Problems()...)
	found = append(found, h.checkReplicas(ends)...)
	for _, v := range append(found, h.checkBank()...) {
		t.Error(v)
	}
	reached("all was compared")
	for i, p := range h.Brokers {
		for _, what := range []string{"panic", "DATA RACE"} { // races are reported only with -race
			if _, rest, found := strings.Cut(p.Log.String(), what); found {
				t.Errorf("broker %d logged %s%.2000s", i+1, what, rest)
			}
		}
	}
	t.Logf("seed %d: %d faults; %s; %d records acknowledged, %d and %d read; %s", h.seed, h.faults, times, h.load.batches.Load(), h.follower.read.Load(), h.group.read.Load(), h.transformers.Summary())
}

// heal ends all faults.
func (h *history) heal() {
	for from := range len(h.Brokers) + 1 {
		for to := range len(h.Brokers) + 1 {
			h.hosts.link(from, to, true)
		}
	}
	for i := range h.Brokers {
		on := []int{i}
		h.hosts.slow(i+1, false)
		h.freeDisk(on)
		h.Brokers[i].setHostFault("disk", 0)
		h.Brokers[i].setHostFault("clock", 0)
		h.resume(on)
		h.start(on)
	}
}

// ends are the high watermarks of all partitions of the test's topics.
func (h *history) ends() map[Partition]int64 {
	h.t.Helper()
	ends := make(map[Partition]int64)
	for tp, p := range h.partitions(0) {
		if strings.HasPrefix(tp.Topic, "__") {
			continue
		}
		Must(h.t, retryFor(10*time.Second, func() error {
			return h.withBroker(int(p.LeaderId)-1, func(c *Client) (err error) {
				ends[tp], err = c.EndOffset(tp, false)
				return err
			})
		}))
	}
	return ends
}

func (h *history) withBroker(broker int, do func(*Client) error) error {
	if broker < 0 {
		return errors.New("no broker available")
	}
	c, err := h.Brokers[broker].dial()
	if err != nil {
		return err
	}
	defer c.Close()
	return do(c)
}

// withCoordinator calls do with a connection to the group's coordinator.
func (h *history) withCoordinator(group string, do func(*Client) error) error {
	at := -1
	err := h.withBroker(0, func(c *Client) (err error) {
		at, err = findCoordinator(0, group)(c)
		return err
	})
	if err != nil {
		return err
	}
	return h.withBroker(at, do)
}

// checkOffsets checks the group's final committed offsets against its history.
func (h *history) checkOffsets() {
	h.t.Helper()
	request := &GroupEvent{At: time.Since(h.began), Group: readingGroupID, Kind: OffsetFetch}
	h.group.history.Add(request)
	Must(h.t, retryFor(10*time.Second, func() error {
		return h.withCoordinator(readingGroupID, func(c *Client) error {
			offsets, err := c.Committed(readingGroupID, idempotentTopic, topicPartitions)
			if err != nil {
				return err
			}
			found := &GroupEvent{At: time.Since(h.began), Group: readingGroupID, Kind: OffsetFetch, Request: request, Offsets: make(map[int32]int64)}
			for p, offset := range offsets {
				if offset <= 0 {
					h.t.Errorf("group has no committed offset for partition %d", p)
				}
				found.Offsets[int32(p)] = offset
			}
			h.group.history.Add(found)
			return nil
		})
	}))
}

// checkReplicas verifies that all replicas of every partition are identical and match the history.
func (h *history) checkReplicas(ends map[Partition]int64) (found []Violation) {
	all := h.partitions(0)
	for tp, end := range ends {
		var first PartitionView
		for _, id := range all[tp].ReplicaNodes {
			i, v := int(id)-1, PartitionView{High: end}
			err := retryFor(20*time.Second, func() error {
				return h.withBroker(i, func(c *Client) (err error) {
					v.Records, err = c.readRecords(tp, 0, end)
					return err
				})
			})
			if err != nil {
				found = append(found, Violation{Lost, fmt.Sprintf("%v at broker %d: %v", tp, i+1, err)})
				continue
			}
			if tp.Topic == plainTopic || tp.Topic == idempotentTopic {
				for _, p := range h.records.Check(tp, v, Expectation{At: EndOfTime}) {
					p.Text = fmt.Sprintf("at broker %d: %s", i+1, p.Text)
					found = append(found, p)
				}
			}
			if first.Records == nil {
				first = v
			} else if !first.same(v) {
				found = append(found, Violation{Inconsistent, fmt.Sprintf("%v differs between replicas, at broker %d", tp, i+1)})
			}
		}
	}
	return found
}

// bankLimit is the time allowed after the last fault to consume the bank's input. It covers detecting a dead member,
// aborting its transaction and processing the backlog.
const bankLimit = time.Minute

// endBank waits until the bank's input is consumed, and ends its clients. No transaction stays open.
func (h *history) endBank(reached func(string)) {
	t := h.t
	transfers := h.bank.history.transfers
	err := retryFor(bankLimit, func() error {
		return h.withCoordinator("transformers", func(c *Client) error {
			offsets, err := c.Committed("transformers", "input", topicPartitions)
			left := transfers
			for _, n := range offsets {
				left -= max(0, n)
			}
			if err == nil && left != 0 {
				err = fmt.Errorf("%d of %d transfers are left", left, transfers)
			}
			return err
		})
	})
	if err != nil {
		t.Errorf("%v after the last fault: %v; client errors: %s", bankLimit, err, strings.Join(h.transformers.failures, "\n"))
	}
	reached("the bank's input was consumed")
	h.transformers.Stop()
	if err := retryFor(transactionTimeout+overdue+5*time.Second, h.checkNoOpenTransactions); err != nil {
		t.Errorf("%v: %v", Hanging, err)
	}
	reached("no transaction was open")
}

// checkNoOpenTransactions returns an error if any transaction is open.
func (h *history) checkNoOpenTransactions() error {
	for i := range h.Brokers {
		err := h.withBroker(i, func(c *Client) error {
			open, err := c.OpenTransactions()
			if err == nil && len(open) > 0 {
				err = fmt.Errorf("broker %d has %d open transactions, such as %s", i+1, len(open), open[0].name)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	for tp, p := range h.partitions(0) {
		if strings.HasPrefix(tp.Topic, "__") {
			continue
		}
		err := h.withBroker(int(p.LeaderId)-1, func(c *Client) error {
			stable, err := c.EndOffset(tp, true)
			if err != nil {
				return err
			}
			high, err := c.EndOffset(tp, false)
			if err == nil && high != stable {
				err = fmt.Errorf("%v is stable to %d of %d", tp, stable, high)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkBank rereads the committed records and checks them against the bank's history.
func (h *history) checkBank() []Violation {
	ends := make(map[Partition]int64)
	for tp, end := range h.ends() {
		if tp.Topic == "receipts" || tp.Topic == "debits" || tp.Topic == "credits" {
			ends[tp] = end
		}
	}
	reread := NewCommittedReader(h.t, h.addresses(), h.bank.addRecord, h.bank.outputs()...)
	for _, r := range []*CommittedReader{h.committed, reread} {
		if err := r.WaitUntil(ends, time.Minute); err != nil {
			h.t.Errorf("%v: read_committed: %v", Lost, err)
		}
	}
	reread.Close()
	return append(h.bank.history.Check(), h.committed.Differences(reread)...)
}
