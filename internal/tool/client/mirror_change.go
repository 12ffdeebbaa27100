package client

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ChangeMirror sends the operation of any action but protocol.MirrorDescribe, and waits for up to a minute beyond the client's
// timeout. Blockers are not an error. It fails with ErrNoMirroring, or if the client lacks ALTER on the cluster or the controller
// rejects the change. After a timeout or a connection error, the change may have been applied.
func ChangeMirror(ctx context.Context, adm Client, change *protocol.ManageMirrorRequest) (MirrorChange, error) {
	req := selectMirrorOperation(change)
	resp := req.Key().NewResponse()
	if err := sendToController(ctx, adm, req, resp, mirrorChangeTimeout, ErrNoMirroring); err != nil {
		return MirrorChange{}, err
	}
	result := convertMirrorChange(resp)
	result.Blockers, result.Notes, result.Topics = emptyIfNil(result.Blockers), emptyIfNil(result.Notes), emptyIfNil(result.Topics)
	return result, nil
}

func selectMirrorOperation(c *protocol.ManageMirrorRequest) protocol.Message {
	settings := protocol.MirrorSettings{
		Bootstrap: c.Bootstrap, ConfigFile: c.ConfigFile, IncludeTopics: c.IncludeTopics, ExcludeTopics: c.ExcludeTopics,
		IncludeGroups: c.IncludeGroups, ExcludeGroups: c.ExcludeGroups, SkipAcls: c.SkipAcls, Adopt: c.Adopt, RateLimit: c.RateLimit,
	}
	switch c.Action {
	case protocol.MirrorCreate:
		return &protocol.CreateMirrorRequest{Name: c.Name, Settings: settings, DryRun: c.DryRun}
	case protocol.MirrorAlter:
		return &protocol.AlterMirrorRequest{Name: c.Name, Settings: settings, DryRun: c.DryRun}
	case protocol.MirrorPause:
		return &protocol.PauseMirrorRequest{Name: c.Name, DryRun: c.DryRun}
	case protocol.MirrorResume:
		return &protocol.ResumeMirrorRequest{Name: c.Name, DryRun: c.DryRun}
	case protocol.MirrorPromote:
		return &protocol.PromoteMirrorRequest{Name: c.Name, Topics: c.Topics, Force: c.Force, DryRun: c.DryRun}
	case protocol.MirrorDismiss:
		return &protocol.DismissMirrorIncidentsRequest{Name: c.Name, Topics: c.Topics, DryRun: c.DryRun}
	case protocol.MirrorDelete:
		return &protocol.DeleteMirrorRequest{Name: c.Name, DeleteTopics: c.DeleteTopics, DryRun: c.DryRun}
	}
	return &protocol.DescribeMirrorsRequest{Name: c.Name}
}

func convertMirrorChange(response protocol.Message) (result MirrorChange) {
	switch r := response.(type) {
	case *protocol.CreateMirrorResponse:
		result = MirrorChange{Plan: convertMirrorPlan(&r.Plan), Blockers: r.Blockers, Notes: r.Notes, Topics: r.Topics}
	case *protocol.AlterMirrorResponse:
		result = MirrorChange{Notes: r.Notes, Topics: r.Topics}
	case *protocol.PromoteMirrorResponse:
		result = MirrorChange{Blockers: r.Blockers, Notes: r.Notes, Topics: r.Topics}
		for _, c := range r.Cuts {
			result.Cuts = append(result.Cuts, MirrorCut(c))
		}
		for _, o := range r.CappedOffsets {
			result.CappedOffsets = append(result.CappedOffsets, MirrorCappedOffset{o.GroupId, o.Topic, o.Partition, o.SourceOffset, o.Offset})
		}
	case *protocol.DismissMirrorIncidentsResponse:
		result = MirrorChange{Notes: r.Notes, Topics: r.Topics}
	case *protocol.DeleteMirrorResponse:
		result = MirrorChange{Topics: r.Topics}
	}
	return result
}

func convertMirrorPlan(p *protocol.MirrorPlan) *MirrorPlan {
	plan := &MirrorPlan{
		SourceClusterID: p.SourceClusterId, Topics: []MirrorPlannedTopic{}, RequiredBytes: p.RequiredBytes,
		AvailableBytes: p.AvailableBytes, GroupCount: p.GroupCount, ACLCount: p.AclCount,
	}
	for _, t := range p.Topics {
		plan.Topics = append(plan.Topics, MirrorPlannedTopic(t))
	}
	return plan
}
