package admin

import (
	"context"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The active controller manages the mirrors, and each operation reaches it as a ManageMirrorRequest. Nodes of 1.0.0
// understand that request too. A new subject should use forward instead.

func newMirrorRequest(action int8, name string, isDryRun bool) *protocol.ManageMirrorRequest {
	m := protocol.NewManageMirrorRequest()
	m.Action, m.Name, m.DryRun = action, name, isDryRun
	return m
}

func withSettings(m *protocol.ManageMirrorRequest, s *protocol.MirrorSettings) *protocol.ManageMirrorRequest {
	m.Bootstrap, m.ConfigFile = s.Bootstrap, s.ConfigFile
	m.IncludeTopics, m.ExcludeTopics = s.IncludeTopics, s.ExcludeTopics
	m.IncludeGroups, m.ExcludeGroups = s.IncludeGroups, s.ExcludeGroups
	m.SkipAcls, m.Adopt, m.RateLimit = s.SkipAcls, s.Adopt, s.RateLimit
	return m
}

// manageMirror returns a response even with an error.
func (s *Service) manageMirror(ctx context.Context, rq Request, m *protocol.ManageMirrorRequest) (*protocol.ManageMirrorResponse, error) {
	resp := s.Controller.ManageMirror(ctx, m, rq.TimeoutMs())
	return resp, protocol.ErrorFrom(resp.ErrorCode, resp.ErrorMessage)
}

func (s *Service) describeMirrors(ctx context.Context, _ Request, m *protocol.DescribeMirrorsRequest,
) (*protocol.DescribeMirrorsResponse, error) {
	mirrors, err := s.Controller.DescribeMirrors(ctx, m.Name)
	return &protocol.DescribeMirrorsResponse{Mirrors: mirrors}, err
}

func (s *Service) createMirror(ctx context.Context, rq Request, m *protocol.CreateMirrorRequest) (*protocol.CreateMirrorResponse, error) {
	r, err := s.manageMirror(ctx, rq, withSettings(newMirrorRequest(protocol.MirrorCreate, m.Name, m.DryRun), &m.Settings))
	return &protocol.CreateMirrorResponse{Plan: r.Plan, Blockers: r.Blockers, Notes: r.Notes, Topics: r.Topics}, err
}

func (s *Service) alterMirror(ctx context.Context, rq Request, m *protocol.AlterMirrorRequest) (*protocol.AlterMirrorResponse, error) {
	r, err := s.manageMirror(ctx, rq, withSettings(newMirrorRequest(protocol.MirrorAlter, m.Name, m.DryRun), &m.Settings))
	return &protocol.AlterMirrorResponse{Notes: r.Notes, Topics: r.Topics}, err
}

func (s *Service) pauseMirror(ctx context.Context, rq Request, m *protocol.PauseMirrorRequest) (*protocol.PauseMirrorResponse, error) {
	_, err := s.manageMirror(ctx, rq, newMirrorRequest(protocol.MirrorPause, m.Name, m.DryRun))
	return new(protocol.PauseMirrorResponse), err
}

func (s *Service) resumeMirror(ctx context.Context, rq Request, m *protocol.ResumeMirrorRequest) (*protocol.ResumeMirrorResponse, error) {
	_, err := s.manageMirror(ctx, rq, newMirrorRequest(protocol.MirrorResume, m.Name, m.DryRun))
	return new(protocol.ResumeMirrorResponse), err
}

func (s *Service) promoteMirror(ctx context.Context, rq Request, m *protocol.PromoteMirrorRequest,
) (*protocol.PromoteMirrorResponse, error) {
	request := newMirrorRequest(protocol.MirrorPromote, m.Name, m.DryRun)
	request.Topics, request.Force = m.Topics, m.Force
	r, err := s.manageMirror(ctx, rq, request)
	return &protocol.PromoteMirrorResponse{
		Blockers: r.Blockers, Notes: r.Notes, Topics: r.Topics, Cuts: r.Cuts, CappedOffsets: r.CappedOffsets,
	}, err
}

func (s *Service) dismissMirrorIncidents(ctx context.Context, rq Request, m *protocol.DismissMirrorIncidentsRequest,
) (*protocol.DismissMirrorIncidentsResponse, error) {
	request := newMirrorRequest(protocol.MirrorDismiss, m.Name, m.DryRun)
	request.Topics = m.Topics
	r, err := s.manageMirror(ctx, rq, request)
	return &protocol.DismissMirrorIncidentsResponse{Notes: r.Notes, Topics: r.Topics}, err
}

func (s *Service) deleteMirror(ctx context.Context, rq Request, m *protocol.DeleteMirrorRequest) (*protocol.DeleteMirrorResponse, error) {
	request := newMirrorRequest(protocol.MirrorDelete, m.Name, m.DryRun)
	request.DeleteTopics = m.DeleteTopics
	r, err := s.manageMirror(ctx, rq, request)
	return &protocol.DeleteMirrorResponse{Topics: r.Topics}, err
}

// A mirrorChange is what the log says about an operation.
type mirrorChange struct {
	action, mirror string
	topics         []string
	isForced       bool
	changesNothing bool
}

func (s *Service) logMirrorChange(rq Request, c mirrorChange, err error) {
	if c.changesNothing || !succeeded(rq, err, "mirror "+c.mirror) {
		return
	}
	fields := []any{"mirror", c.mirror, "action", c.action, "force", c.isForced, "topics", strings.Join(c.topics, " ")}
	if r := s.Store.Image().Mirror(c.mirror); r != nil {
		fields = append(fields, "source", strings.Join(r.Bootstrap, ","), "config_file", r.ConfigFile,
			"include", r.IncludeTopics, "exclude", r.ExcludeTopics, "skip_acls", r.SkipAcls, "adopt", r.Adopt)
	}
	rq.ChangeLogger().Info("mirror changed", fields...)
}

func (s *Service) logMirrorCreated(rq Request, m *protocol.CreateMirrorRequest, r *protocol.CreateMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{action: "create", mirror: m.Name, topics: r.Topics, changesNothing: m.DryRun}, err)
}

func (s *Service) logMirrorAltered(rq Request, m *protocol.AlterMirrorRequest, r *protocol.AlterMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{action: "alter", mirror: m.Name, topics: r.Topics, changesNothing: m.DryRun}, err)
}

func (s *Service) logMirrorPaused(rq Request, m *protocol.PauseMirrorRequest, _ *protocol.PauseMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{action: "pause", mirror: m.Name, changesNothing: m.DryRun}, err)
}

func (s *Service) logMirrorResumed(rq Request, m *protocol.ResumeMirrorRequest, _ *protocol.ResumeMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{action: "resume", mirror: m.Name, changesNothing: m.DryRun}, err)
}

func (s *Service) logMirrorPromoted(rq Request, m *protocol.PromoteMirrorRequest, r *protocol.PromoteMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{
		action: "promote", mirror: m.Name, topics: r.Topics, isForced: m.Force, changesNothing: m.DryRun || len(r.Blockers) > 0,
	}, err)
}

func (s *Service) logIncidentsDismissed(rq Request, m *protocol.DismissMirrorIncidentsRequest,
	r *protocol.DismissMirrorIncidentsResponse, err error,
) {
	s.logMirrorChange(rq, mirrorChange{action: "dismiss", mirror: m.Name, topics: r.Topics, changesNothing: m.DryRun}, err)
}

func (s *Service) logMirrorDeleted(rq Request, m *protocol.DeleteMirrorRequest, r *protocol.DeleteMirrorResponse, err error) {
	s.logMirrorChange(rq, mirrorChange{action: "delete", mirror: m.Name, topics: r.Topics, changesNothing: m.DryRun}, err)
}
