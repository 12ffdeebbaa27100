package membership

import (
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// CheckVotersRestored returns an error while the quorum has yet to make up for a lost metadata directory, such as this
// node's previous one. Stopping another node could then cost it its majority. The leader ends that state without any
// further node, and regardless of readiness.
//
// After its first success it always succeeds, so that one node's replacement does not make all others unready. It must
// be called after Join, and does not block.
func (m *Membership) CheckVotersRestored() error {
	if m.votersRestored.Load() {
		return nil
	}
	caughtUp := m.Store.Applied() >= m.joined.Applied
	img := m.Store.Image()
	q := m.Quorum.Status()
	self := m.Self.Directory
	switch {
	case !caughtUp || !containsServer(q.Voters, self) && !containsServer(q.Observers, self):
		return errors.New("waiting to be added to the metadata quorum")
	case slices.ContainsFunc(q.Voters, func(s metadata.QuorumMember) bool { return img.NodeOf(s.Directory) == nil }):
		return errors.New("waiting for the metadata quorum to replace a voter that is not a member of the cluster")
	case q.AwaitsPromotion(img, self):
		return errors.New("waiting for the metadata quorum to promote a voter")
	}
	m.votersRestored.Store(true)
	return nil
}
