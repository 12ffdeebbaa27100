package declared

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// The actions of a Change.
const (
	Create = "create"
	Alter  = "alter"
	Remove = "remove"
	Leave  = "leave" // an undeclared resource
)

// Change is one difference between a file and a cluster, as printed with --format json.
type Change struct {
	Action string `json:"action"`
	Kind   string `json:"kind"` // topic, config, schema, user, acl or quota
	Name   string `json:"name"`
	Detail string `json:"detail,omitempty"` // the new values, each after the old one if there is one
	// Warning says which records the change makes the brokers delete, or strands in their old partitions.
	Warning string `json:"warning,omitempty"`

	fields []string // of the settings that it changes
}

// String returns the change as a line of a diff.
func (c Change) String() string {
	line := map[string]string{Create: "+ ", Alter: "~ ", Remove: "- ", Leave: "? "}[c.Action] + c.Kind + " " + c.Name
	if c.Detail != "" {
		line += ": " + c.Detail
	}
	if c.Warning != "" {
		line += " (WARNING: " + c.Warning + ")"
	}
	return line
}

// Plan holds the requests that give a cluster the declared resources.
type Plan struct {
	// Conflicts are the differences that no request of the plan removes, such as a topic with too many partitions. Each
	// names the next step.
	Conflicts []error
	// Uncompared lists the existing users whose passwords could not be compared, and are left as they are.
	Uncompared []string
	// Notes describe what is skipped because of a mirror. That is neither a change nor a difference.
	Notes []string
	// Withheld describes the changes that a starting broker leaves to `jocko apply`, because they would delete a
	// topic's records or move its keys, or shorten a retention that an operator has set by hand.
	Withheld []string

	adm     client.Client
	copies  Copies
	only    settings // nil for all
	batches []batch

	broker StartingBroker // nil unless the plan is that of a starting broker
}

// includes reports whether the plan may change a setting.
func (p *Plan) includes(s setting) bool {
	_, isSelected := p.only[s]
	return isSelected || p.only == nil
}

// isForStartingBroker reports whether the plan is that of ApplySettings, whose warnings nobody reads before it is applied.
func (p *Plan) isForStartingBroker() bool { return p.broker != nil }

// Changes returns what the plan would change, whether or not the cluster would accept that.
func (p *Plan) Changes() (all []Change) {
	for _, b := range p.batches {
		all = append(all, b.changes...)
	}
	return all
}

// A batch is a list of changes that fit in one request.
type batch struct {
	changes []Change
	// send returns the errors of the changes that the cluster rejects, by Change.Name, or the error of the request.
	send func(ctx context.Context, validateOnly bool) (rejected map[string]error, err error)
}

// batchSize is the number of changes in a request. It keeps a request well within its timeout, and within the 10,000
// metadata records that a controller accepts.
const batchSize = 200

// addBatches splits items into batches.
func addBatches[T any](p *Plan, items []T, size int, describe func(T) Change,
	send func(ctx context.Context, items []T, validateOnly bool) (map[string]error, error),
) {
	for chunk := range slices.Chunk(items, size) {
		b := batch{send: func(ctx context.Context, validateOnly bool) (map[string]error, error) {
			return send(ctx, chunk, validateOnly)
		}}
		for _, item := range chunk {
			b.changes = append(b.changes, describe(item))
		}
		p.batches = append(p.batches, b)
	}
}

// NewPlan compares r with a cluster and its registry, and changes nothing. It reads only the kinds of resources that r has,
// and fails if one of them cannot be read.
//
// The plan skips what mirrors and restores own. copies must come from NewCopies: Validate and Apply add the topics that
// rejections reveal, so that the next plan skips those too.
func NewPlan(ctx context.Context, adm client.Client, registry *schemaregistry.Client, r *Resources, compare ComparePassword,
	copies Copies,
) (*Plan, error) {
	p := &Plan{adm: adm, copies: copies}
	if err := p.add(ctx, registry, r, compare); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Plan) add(ctx context.Context, registry *schemaregistry.Client, r *Resources, compare ComparePassword) error {
	if err := p.addTopics(ctx, r.Topics); err != nil {
		return fmt.Errorf("reading the topics: %w", err)
	}
	if err := p.addRegistry(ctx, registry, r); err != nil {
		return fmt.Errorf("reading the schemas: %w", err)
	}
	if err := p.addQuotas(ctx, r.Quotas); err != nil {
		return fmt.Errorf("reading the quotas: %w", err)
	}
	if err := p.addACLs(ctx, r.ACLs); err != nil {
		return fmt.Errorf("reading the ACLs: %w", err)
	}
	// Users are last, because a client that changes its own password cannot connect again.
	if err := p.addUsers(ctx, r.Users, compare); err != nil {
		return fmt.Errorf("reading the users: %w", err)
	}
	return nil
}

// Validate has the cluster check the changes without making them, and returns those that it would accept. The error
// joins the reasons for the others.
func (p *Plan) Validate(ctx context.Context) ([]Change, error) { return p.run(ctx, true) }

// Apply makes the changes and returns those that succeeded. The error joins the reasons for the others. It continues
// after a rejected change, and stops after a failed request, whose changes may or may not have been made.
func (p *Plan) Apply(ctx context.Context) ([]Change, error) { return p.run(ctx, false) }

// maxReportedErrors keeps one cause, such as a missing permission, from being reported for thousands of changes.
const maxReportedErrors = 20

func (p *Plan) run(ctx context.Context, validateOnly bool) (accepted []Change, _ error) {
	var errs []error
	var requestErr error
	for _, b := range p.batches {
		var rejected map[string]error
		if rejected, requestErr = b.send(ctx, validateOnly); requestErr != nil {
			break
		}
		for _, c := range b.changes {
			if err := rejected[c.Name]; err != nil {
				p.detectCopy(err)
				errs = append(errs, fmt.Errorf("%s %s: %w", c.Kind, c.Name, err))
			} else {
				accepted = append(accepted, c)
			}
		}
	}
	if omitted := len(errs) - maxReportedErrors; omitted > 0 {
		errs = append(errs[:maxReportedErrors], fmt.Errorf("and %d more", omitted))
	}
	return accepted, errors.Join(append(errs, requestErr)...)
}
