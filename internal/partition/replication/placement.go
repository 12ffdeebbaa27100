package replication

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A placement chooses the fetcher of each partition for one generation, and remembers the choice for as long as the
// partition's topic exists.
//
// The partitions of a topic usually have similar traffic, so they go to the fetchers in turn. A hash would not
// need any state, but it gives the busiest of four fetchers about a third of 24 partitions instead of a quarter.
type placement struct {
	self         metadata.BrokerID
	fetcherCount int
	topics       map[metadata.TopicID]*topicPlacement
	// nextTurn is where the next set of partitions begins; see topicPlacement.turns. Each set begins where the previous one
	// will end, so that topics with few partitions do not share fetchers while others are idle.
	nextTurn int
	pruneAt  int // the size of topics at which deleted topics are forgotten
}

type topicPlacement struct {
	fetchers map[int32]int // by partition
	// turns has the next turn for each set of partitions with one preferred leader. While another broker is down, the leader also
	// has that broker's partitions. Its own partitions take their own turns, so that they are still spread evenly afterwards.
	turns map[metadata.BrokerID]int
}

// place returns the index of a partition's fetcher.
func (pl *placement) place(img *metadata.Image, key protocol.TopicIDPartition) int {
	if pl.fetcherCount == 1 {
		return 0
	}
	t := pl.topics[key.TopicID]
	if t == nil {
		t = pl.addTopic(img, key.TopicID)
	}
	if index, isPlaced := t.fetchers[key.Partition]; isPlaced {
		return index
	}
	preferred := findPreferredLeader(img, key)
	turn, hasTurns := t.turns[preferred]
	if !hasTurns {
		turn = pl.nextTurn
		pl.nextTurn += pl.countFollowed(img, key.TopicID, preferred)
	}
	t.turns[preferred] = turn + 1
	t.fetchers[key.Partition] = turn % pl.fetcherCount
	return turn % pl.fetcherCount
}

// addTopic adds a topic without partitions. Whenever the number of topics has doubled, it first forgets the deleted ones.
func (pl *placement) addTopic(img *metadata.Image, id metadata.TopicID) *topicPlacement {
	if pl.topics == nil {
		pl.topics = make(map[metadata.TopicID]*topicPlacement)
	}
	if len(pl.topics) >= pl.pruneAt {
		maps.DeleteFunc(pl.topics, func(id metadata.TopicID, _ *topicPlacement) bool { return img.TopicByID(id) == nil })
		pl.pruneAt = 2 * len(pl.topics)
	}
	t := &topicPlacement{fetchers: make(map[int32]int), turns: make(map[metadata.BrokerID]int)}
	pl.topics[id] = t
	return t
}

// countFollowed returns how many partitions of a topic have that preferred leader and a replica on this broker.
func (pl *placement) countFollowed(img *metadata.Image, id metadata.TopicID, preferred metadata.BrokerID) (count int) {
	t := img.TopicByID(id)
	if t == nil {
		return 0
	}
	for _, p := range t.Partitions {
		if p.Replicas[0] == preferred && slices.Contains(p.Replicas, pl.self) {
			count++
		}
	}
	return count
}

// findPreferredLeader returns a partition's first replica, or metadata.NoLeader if the partition no longer exists.
func findPreferredLeader(img *metadata.Image, key protocol.TopicIDPartition) metadata.BrokerID {
	t := img.TopicByID(key.TopicID)
	if t == nil || int(key.Partition) >= len(t.Partitions) {
		return metadata.NoLeader
	}
	return t.Partitions[key.Partition].Replicas[0]
}
