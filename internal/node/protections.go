package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// A node's registration remembers the configs that protect records and restrict access. They therefore survive the loss of its
// disks, and a new node can read those of the others while they are down.

// checkProtections rejects a configuration that omits a protection of this node's previous run. A start must call it with current
// metadata, and before the node registers.
func (n *Node) checkProtections(img *metadata.Image) error {
	last := img.Broker(n.store.Self())
	if last != nil {
		remembered, _ := last.ProtectiveValues()
		if lost := n.brokerConfig(img).FindLostProtections(remembered); len(lost) > 0 {
			return lostProtectionsError("this node had at its last start", lost)
		}
	}
	if last != nil && !n.isEmptyBroker() {
		return nil // During a rolling change, the others may already have a line that this node is yet to get.
	}
	return n.checkProtectionsOfCluster(img)
}

func (n *Node) isEmptyBroker() bool { return n.startedEmpty && n.role != config.ControllerOnly }

// checkProtectionsOfCluster rejects a configuration that omits a protection which all other nodes of its kind have, as far as they say.
func (n *Node) checkProtectionsOfCluster(img *metadata.Image) error {
	cfg := n.brokerConfig(img)
	var common []config.LostProtection
	isFirst := true
	for b := range img.Brokers() {
		remembered, isKnown := b.ProtectiveValues()
		isSameKind := img.IsDedicatedController(b.ID) == (n.role == config.ControllerOnly)
		if b.ID == n.store.Self() || !isKnown || !isSameKind {
			continue
		}
		lost := cfg.FindLostProtections(remembered)
		if isFirst {
			common, isFirst = lost, false
		}
		common = slices.DeleteFunc(slices.Clone(common), func(c config.LostProtection) bool {
			return c.IsLocal || !slices.ContainsFunc(lost, func(l config.LostProtection) bool { return l.Protection == c.Protection })
		})
	}
	if len(common) == 0 {
		return nil
	}
	return lostProtectionsError("the other nodes of the cluster have", common)
}

// lostProtectionsError has one error for each line of its text, because the CLI escapes other line breaks.
func lostProtectionsError(whoHasThem string, lost []config.LostProtection) error {
	former, defaults := make(config.Map), make(config.Map)
	for _, l := range lost {
		former[l.Key], defaults[l.Key] = l.Former, l.Default
	}
	lines := []error{fmt.Errorf("the configuration lacks %s, which %s, so this node would keep fewer records or admit more clients",
		strings.Join(slices.Sorted(maps.Keys(former)), ", "), whoHasThem)}
	addLine := func(text string) { lines = append(lines, errors.New(text)) }
	addProperties := func(heading string, values config.Map) {
		addLine(heading)
		for line := range strings.Lines(string(config.FormatProperties(values))) {
			addLine("  " + strings.TrimSuffix(line, "\n"))
		}
	}
	addProperties("To keep the protection, add:", former)
	addProperties("To accept the default instead, add:", defaults)
	if i := slices.IndexFunc(lost, func(l config.LostProtection) bool { return l.Default == "" }); i >= 0 {
		variable := "JOCKO_" + strings.ToUpper(strings.ReplaceAll(lost[i].Key, ".", "_"))
		addLine("An empty variable counts as unset, so in the environment write " + variable + "=" + config.EmptyInVariable)
	}
	return errors.Join(lines...)
}

// describeProtections returns the features with which the node's registration remembers its protections.
func (n *Node) describeProtections() []metadata.SupportedFeature {
	if n.env.ForgetsProtections {
		return nil
	}
	return metadata.ProtectionFeatures(config.ProtectiveValues(n.properties))
}
