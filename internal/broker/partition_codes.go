package broker

import (
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
)

// codes maps errs to their error codes.
func (b *Broker) codes(errs []error) []int16 {
	out := make([]int16, len(errs))
	for i, err := range errs {
		out[i] = b.code(err)
	}
	return out
}

// partitionCodes collects per-partition results by topic, in order of first appearance. A duplicate partition keeps
// only its last result.
type partitionCodes struct {
	topics      []topicCodes
	topic       map[string]int // index into topics
	byPartition map[txn.Partition]*partitionCode
}

type topicCodes struct {
	topic      string
	partitions []*partitionCode
}

type partitionCode struct {
	index int32
	code  int16
}

func newPartitionCodes() *partitionCodes {
	return &partitionCodes{
		topic:       make(map[string]int),
		byPartition: make(map[txn.Partition]*partitionCode),
	}
}

// put adds the codes of partitions.
func (c *partitionCodes) put(partitions []txn.Partition, codes []int16) {
	for i, p := range partitions {
		if known := c.byPartition[p]; known != nil {
			known.code = codes[i]
			continue
		}
		at, known := c.topic[p.Topic]
		if !known {
			at = len(c.topics)
			c.topics = append(c.topics, topicCodes{topic: p.Topic})
			c.topic[p.Topic] = at
		}
		c.byPartition[p] = &partitionCode{p.Index, codes[i]}
		c.topics[at].partitions = append(c.topics[at].partitions, c.byPartition[p])
	}
}
