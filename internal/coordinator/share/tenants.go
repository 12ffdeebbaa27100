package share

import (
	"cmp"

	"github.com/travisjeffery/jocko/internal/tenant"
)

// Estimates of the coordinator's memory, in bytes.
const (
	stateCost    = 512 // includes freeBatches
	batchCost    = 48  // a merged slice has up to twice the capacity that it needs
	deletionCost = 192

	// freeBatches lets a tenant whose share is full acknowledge with a few gaps.
	freeBatches = 4
)

// EstimateMemory returns the bytes that a coordinator charges for a share partition of a group whose records are
// acknowledged in order.
func EstimateMemory(group string) int { return stateCost + len(group) }

func estimateState(key Key, batches int) int64 {
	return int64(EstimateMemory(key.Group) + batchCost*max(batches-freeBatches, 0))
}

func estimateDeletion(key Key) int64 { return int64(deletionCost + len(key.Group)) }

// setState replaces a key's state and its charge. A nil next removes them.
func (m *stateMachine) setState(key Key, next *storedState) {
	if old := m.states[key]; old != nil {
		old.owner.Release(estimateState(key, len(old.Batches)))
	}
	if next == nil {
		delete(m.states, key)
		return
	}
	next.owner.Charge(estimateState(key, len(next.Batches)))
	m.states[key] = next
}

// setBatches replaces the batches and the owner of a key's state.
func (s *storedState) setBatches(key Key, batches []Batch, owner *tenant.Account) {
	s.owner.Release(estimateState(key, len(s.Batches)))
	s.Batches = batches
	s.owner = owner
	s.owner.Charge(estimateState(key, len(s.Batches)))
}

func (m *stateMachine) addDeletion(key Key, d deletion) {
	m.removeDeletion(key)
	d.owner.Charge(estimateDeletion(key))
	m.deletions[key] = d
}

func (m *stateMachine) removeDeletion(key Key) {
	m.deletions[key].owner.Release(estimateDeletion(key))
	delete(m.deletions, key)
}

// findOwner returns the tenant that the key's state is charged to, or nil.
func (m *stateMachine) findOwner(key Key) *tenant.Account {
	if s := m.states[key]; s != nil {
		return s.owner
	}
	return nil
}

// findPayer returns the tenant that pays for the key after the current operation has changed it, or nil.
func (m *stateMachine) findPayer(key Key) *tenant.Account {
	return cmp.Or(m.shard.Tenant(), m.findOwner(key))
}

// estimateGrowth returns by how many bytes the payer's state grows if the key has the given number of batches.
func (m *stateMachine) estimateGrowth(key Key, payer *tenant.Account, batches int) int64 {
	n := estimateState(key, batches)
	if s := m.states[key]; s != nil && s.owner == payer {
		n -= estimateState(key, len(s.Batches))
	}
	return n
}

// checkWrite returns POLICY_VIOLATION if a change would take the payer beyond its headroom.
func (m *stateMachine) checkWrite(key Key, payer *tenant.Account, change State) error {
	stored := m.states[key].Batches
	mostBatches := 2 * (len(stored) + len(change.Batches)) // each boundary can begin one
	if m.estimateGrowth(key, payer, mostBatches) <= payer.Remaining() {
		return nil
	}
	merged := mergeBatches(stored, change.Batches, change.StartOffset)
	return payer.CheckHeadroom(m.estimateGrowth(key, payer, len(merged)))
}
