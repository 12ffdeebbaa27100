package broker

// mergeTopics merges the results of topics that appear more than once. Kafka does so only if it rejects some
// partitions before calling the coordinator; otherwise the results mirror the request.
func mergeTopics[T any, K comparable](topics []T, key func(*T) K, join func(into, from *T)) []T {
	at := make(map[K]int, len(topics))
	out := topics[:0]
	for i := range topics {
		t := topics[i]
		if first, seen := at[key(&t)]; seen {
			join(&out[first], &t)
			continue
		}
		at[key(&t)] = len(out)
		out = append(out, t)
	}
	return out
}
