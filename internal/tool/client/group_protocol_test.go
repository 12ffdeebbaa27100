package client

import "testing"

// TestPreferredProtocol checks that the classic protocol is chosen, without a request, if the cluster supports no
// other.
func TestPreferredProtocol(t *testing.T) {
	g := GroupOptions{ID: "old", Protocol: GroupAuto}
	if got, err := g.preferredProtocol(t.Context(), nil, false); got != GroupClassic || err != nil {
		t.Errorf("old cluster: got %s, %v, want the classic protocol", got, err)
	}
}
