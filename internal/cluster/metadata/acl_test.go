package metadata

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The index holds exactly the ACLs of its image, also in an image that is rebuilt from a snapshot.
func TestACLIndexFollowsRecords(t *testing.T) {
	record := func(id byte, name string) *protocol.AccessControlEntryRecord {
		return &protocol.AccessControlEntryRecord{
			Id: protocol.UUID{id}, ResourceType: 2, ResourceName: name, PatternType: 3, Principal: "User:a", Host: "*",
			Operation: 3, PermissionType: 2,
		}
	}
	img, _, err := Empty().Apply([]Record{
		record(1, "kept"), record(2, "removed"), record(3, "replaced"), record(3, "replacement"),
		&protocol.RemoveAccessControlEntryRecord{Id: protocol.UUID{2}},
	})
	if err != nil {
		t.Fatal(err)
	}
	restored, _, err := Empty().Apply(slices.Collect(img.Records()))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"kept": true, "removed": false, "replaced": false, "replacement": true} {
		if a := ACLOf(record(0, name)); img.ACLIndex().Contains(a) != want || restored.ACLIndex().Contains(a) != want {
			t.Errorf("%s: want in the index = %v", name, want)
		}
	}
}
