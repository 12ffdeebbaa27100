package protocol

import (
	"cmp"
	"strconv"
)

// TopicPartition identifies a partition by topic name and index. It can be used as a map key.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns "topic-partition", which is also the name of the partition's directory on disk.
func (tp TopicPartition) String() string { return tp.Topic + "-" + strconv.Itoa(int(tp.Partition)) }

// Compare returns -1, 0 or +1 as tp sorts before, with or after other, by topic name and then by index.
func (tp TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(cmp.Compare(tp.Topic, other.Topic), cmp.Compare(tp.Partition, other.Partition))
}

// TopicIDPartition identifies a partition by topic ID and index. Unlike TopicPartition, it distinguishes a topic from
// a deleted one with the same name. It can be used as a map key.
type TopicIDPartition struct {
	TopicID   UUID
	Partition int32
}
