package registry

import "fmt"

// Confluent's registry and Karapace read their default level from a file, so a topic that one of them wrote does not have it. Until an
// operator sets a level, a new version must be acceptable under every level that the other registry may have had.

const strictestLevel level = "FULL_TRANSITIVE"

// A checkedLevel is the level with which a subject's new versions must comply.
type checkedLevel struct {
	level
	isAssumed bool // no level is set, and the previous registry's is unknown
}

func (s *state) findCheckedLevel(subject string) checkedLevel {
	isSet := s.configs[""][levelSetting] != nil || s.configs[subject][levelSetting] != nil
	if s.isTakenOver && !isSet {
		return checkedLevel{strictestLevel, true}
	}
	return checkedLevel{s.effectiveConfig(subject).level(), false}
}

// explain adds to the reasons for an incompatibility why an assumed level applies.
func (l checkedLevel) explain(reasons []string) []string {
	if !l.isAssumed || len(reasons) == 0 {
		return reasons
	}
	return append(reasons, fmt.Sprintf("Another registry wrote %s without its default level, so %s applies until you set that level, "+
		"as in `jocko schema config --compatibility %s`", Topic, strictestLevel, defaultLevel))
}
