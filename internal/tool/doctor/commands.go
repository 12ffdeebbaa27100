package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Effect says what a command does.
type Effect string

// The effects, in the order in which a finding lists its commands.
const (
	Shows Effect = "shows" // it changes nothing, and shows more
	Fixes Effect = "fixes" // it resolves the finding, or a part of it
	// IfPermanent resolves the finding, but is appropriate only if the failure is permanent, which the doctor cannot know.
	IfPermanent Effect = "if-permanent"
	LosesData   Effect = "loses-data" // it resolves the finding by giving up records
)

var effects = []Effect{Shows, Fixes, IfPermanent, LosesData}

// An Action is a suggested command. One that changes something has passed a dry run, and has no placeholder.
type Action struct {
	Command string `json:"command"` // for a POSIX shell
	Effect  Effect `json:"effect"`
}

// show suggests commands that change nothing.
func (f *Finding) show(commands ...string) {
	for _, command := range commands {
		if action := (Action{command, Shows}); !slices.Contains(f.Actions, action) && len(f.Actions) < maxItems {
			f.Actions = append(f.Actions, action)
		}
	}
}

// suggest adds a command if dryRun succeeds, and otherwise an obstacle with the error. It does nothing for a command that
// it has seen, or after maxItems dry runs.
func (f *Finding) suggest(effect Effect, command string, dryRun func() error) {
	if len(f.tried) >= maxItems || slices.Contains(f.tried, command) {
		return
	}
	f.tried = append(f.tried, command)
	if err := dryRun(); err != nil {
		f.Obstacles = append(f.Obstacles, fmt.Sprintf("`%s` would not work now: %s", command, client.ErrorText(err)))
		return
	}
	f.Actions = append(f.Actions, Action{command, effect})
}

// suggestRepair is like suggest for a command whose dry run reads whole logs.
func (c *cluster) suggestRepair(f *Finding, effect Effect, command, flags, argument string, dryRun func() error) {
	if c.opt.AvoidLogScans {
		f.show(formatCommand(command, flags+" --dry-run", argument))
		return
	}
	f.suggest(effect, formatCommand(command, flags, argument), dryRun)
}

// planOperation dry-runs the start of an operation. It fails if the controller rejects it, or if it could not finish.
func (c *cluster) planOperation(ctx context.Context, op balance.Operation) (*balance.Status, error) {
	if c.controller < 0 {
		return nil, client.ErrNoController
	}
	op.Action = balance.Start
	op.DryRun = true
	plan, err := client.SendBalancing(ctx, c.adm, op)
	if err != nil {
		return nil, err
	}
	return plan, client.CheckPlan(ctx, c.adm, "the operation", op, plan)
}

// suggestOperation suggests the command that starts op.
func (c *cluster) suggestOperation(ctx context.Context, f *Finding, effect Effect, command string, op balance.Operation) {
	f.suggest(effect, command, func() error {
		_, err := c.planOperation(ctx, op)
		return err
	})
}

// suggestConfigChange suggests the command that applies one change to a resource.
func (c *cluster) suggestConfigChange(ctx context.Context, f *Finding, command string, resource client.ConfigResource,
	change client.ConfigChange,
) {
	f.suggest(Fixes, command, func() error {
		if c.controller < 0 {
			return client.ErrNoController
		}
		failed, err := client.AlterConfigs(ctx, c.adm, []client.ConfigResource{resource}, []client.ConfigChange{change}, true)
		if err != nil {
			return err
		}
		return failed[resource.Name]
	})
}
