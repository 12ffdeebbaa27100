package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

type (
	request  = protocol.ManageMirrorRequest
	response = protocol.ManageMirrorResponse
)

func rejectf(format string, args ...any) error {
	return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf(format, args...))
}

// handleManage serves an operator's request, which the sender has authorized. The sender retries NOT_CONTROLLER.
func (m *Manager) handleManage(ctx context.Context, _ metadata.BrokerID, message protocol.Message) (protocol.Message, error) {
	// This confirms that the node is the controller, and that its image is current.
	if err := m.Controller.UpdateMirrors(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil }); err != nil {
		return nil, err
	}
	resp, err := m.manage(ctx, message.(*request))
	if errors.Is(err, protocol.ErrNotController) {
		return nil, err
	}
	if err != nil {
		resp = new(response)
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return resp, nil
}

func (m *Manager) manage(ctx context.Context, req *request) (*response, error) {
	switch req.Action {
	case protocol.MirrorDescribe:
		return m.describe(ctx, req.Name)
	case protocol.MirrorCreate:
		return m.create(ctx, req)
	case protocol.MirrorAlter:
		return m.alter(ctx, req)
	case protocol.MirrorPause, protocol.MirrorResume:
		return m.change(ctx, req, func(_ *metadata.Image, s *settings, _ *response) ([]metadata.Record, error) {
			s.Paused = req.Action == protocol.MirrorPause
			return []metadata.Record{s.MirrorRecord}, nil
		})
	case protocol.MirrorPromote:
		return m.promote(ctx, req)
	case protocol.MirrorDismiss:
		return m.dismiss(ctx, req)
	case protocol.MirrorDelete:
		return m.delete(ctx, req)
	}
	return nil, protocol.Reject(protocol.ErrUnsupportedVersion,
		"The active controller runs a version of Jocko that does not support this mirror command. Upgrade every node.")
}

// completingWith returns the context for the commit that completes a request. If the controller fails after that commit,
// the operator still receives resp. The function that decides the commit's records may still fill in resp.
func completingWith(ctx context.Context, resp *response) context.Context {
	return rpc.WithResponse(ctx, func(*metadata.Image) protocol.Message { return resp })
}

func newNotFound(name string) error {
	return protocol.Reject(protocol.ErrResourceNotFound, fmt.Sprintf("Mirror %s does not exist.", name))
}

// findMirror returns the mirror that a request changes. A promoted one can only be deleted.
func findMirror(img *metadata.Image, req *request) (*protocol.MirrorRecord, error) {
	switch r := img.Mirror(req.Name); {
	case r == nil:
		return nil, newNotFound(req.Name)
	case r.Promoted && req.Action != protocol.MirrorDelete:
		return nil, rejectf("Mirror %s has already been promoted.", req.Name)
	default:
		return r, nil
	}
}

// change commits the records that decide returns, except in a dry run. decide receives a copy of the mirror's record.
func (m *Manager) change(ctx context.Context, req *request, decide func(*metadata.Image, *settings, *response) ([]metadata.Record, error),
) (*response, error) {
	resp := new(response)
	err := m.Controller.UpdateMirrors(completingWith(ctx, resp), func(img *metadata.Image) ([]metadata.Record, error) {
		r, err := findMirror(img, req)
		if err != nil {
			return nil, err
		}
		records, err := decide(img, &settings{MirrorRecord: new(*r)}, resp)
		if req.DryRun {
			return nil, err
		}
		return records, err
	})
	if err != nil {
		return nil, err
	}
	if l := m.findLink(m.Store.Image().Mirror(req.Name)); l != nil {
		l.syncer.due.Notify()
	}
	return resp, nil
}

// applySettings overwrites the settings that a request has.
func applySettings(r *protocol.MirrorRecord, req *request) {
	for field, value := range map[*[]string][]string{
		&r.Bootstrap: req.Bootstrap, &r.IncludeTopics: req.IncludeTopics, &r.ExcludeTopics: req.ExcludeTopics,
		&r.IncludeGroups: req.IncludeGroups, &r.ExcludeGroups: req.ExcludeGroups,
	} {
		if value != nil {
			*field = slices.DeleteFunc(slices.Clone(value), func(s string) bool { return s == "" })
		}
	}
	if req.ConfigFile != nil {
		r.ConfigFile = *req.ConfigFile
	}
	if req.SkipAcls >= 0 {
		r.SkipAcls = req.SkipAcls > 0
	}
	if req.Adopt >= 0 {
		r.Adopt = req.Adopt > 0
	}
	if req.RateLimit >= 0 {
		r.RateLimit = req.RateLimit
	}
}

// checkSource validates the addresses of r, which it completes from the properties file, and connects to them.
func (l *link) checkSource(ctx context.Context, r *protocol.MirrorRecord) (*sourceView, error) {
	for _, addr := range r.Bootstrap {
		host, port, _ := net.SplitHostPort(addr)
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || strings.ContainsAny(host, "@/") {
			return nil, rejectf("Each address of the source must be HOST:PORT. Credentials belong in the file of --source-config.")
		}
	}
	var err error
	if r.Bootstrap, err = clientconfig.CheckSourceAddresses(r.ConfigFile, r.Bootstrap); err != nil {
		return nil, rejectf("Node %d cannot use the file of --source-config, which every node needs: %v", l.Store.Self(), redact.Error(err))
	}
	if len(r.Bootstrap) == 0 {
		return nil, rejectf("The source has no address: use --from HOST:PORT.")
	}
	view, err := l.source.requestMetadata(ctx, r, nil)
	if err != nil {
		l.source.forgetLogin()
		return nil, rejectf("Node %d: %v", l.Store.Self(), err)
	}
	if l.isOwnCluster(view) {
		return nil, rejectf("%s is this cluster, which cannot mirror itself. Use --from for the source, "+
			"and --bootstrap for the cluster that will hold the copy.", strings.Join(r.Bootstrap, ","))
	}
	if !r.Adopt {
		return view, nil
	}
	if other := l.findReverseMirror(ctx, view); other != "" {
		return nil, rejectf("The source still copies this cluster in its mirror %s, "+
			"so --adopt would make the topics read-only in both clusters. Promote that mirror in the source first.", other)
	}
	return view, nil
}

// findReverseMirror returns the name of an unpromoted mirror of this cluster, if the source is Jocko and shows one.
func (l *link) findReverseMirror(ctx context.Context, view *sourceView) string {
	var status protocol.DescribeMirrorsResponse
	if envelope.Send(ctx, view.client, new(protocol.DescribeMirrorsRequest), &status) != nil {
		return ""
	}
	for _, m := range status.Mirrors {
		if m.SourceClusterId == l.Store.Image().ClusterID() && m.State != statePromoted {
			return m.Name
		}
	}
	return ""
}

// isOwnCluster needs more than the cluster ID, which an import keeps and Compose files share.
func (l *link) isOwnCluster(view *sourceView) bool {
	img := l.Store.Image()
	if view.clusterID != img.ClusterID() {
		return false
	}
	return slices.ContainsFunc(view.brokers, func(theirs kmsg.MetadataResponseBroker) bool {
		ours := img.Broker(metadata.BrokerID(theirs.NodeID))
		return ours != nil && slices.ContainsFunc(ours.Listeners, func(l metadata.Listener) bool { return l.Host == theirs.Host && l.Port == theirs.Port })
	})
}

func (m *Manager) create(ctx context.Context, req *request) (*response, error) {
	if metadata.CheckTopicName(req.Name) != nil {
		return nil, rejectf("A mirror's name must consist of 1 to 249 letters, digits, '.', '_' and '-'.")
	}
	checkName := func(img *metadata.Image) error {
		if img.Mirror(req.Name) != nil {
			return protocol.Reject(protocol.ErrDuplicateResource, fmt.Sprintf("Mirror %s already exists.", req.Name))
		}
		return nil
	}
	if err := checkName(m.Store.Image()); err != nil {
		return nil, err
	}
	r := &protocol.MirrorRecord{Name: req.Name, Id: m.NewID()}
	applySettings(r, req)
	set, err := compileSettings(r)
	if err != nil {
		return nil, rejectf("%v", err)
	}
	trial := m.newLink(r)
	defer trial.source.close()
	view, err := trial.checkSource(ctx, r)
	if err != nil {
		return nil, err
	}
	if err := m.checkSchemas(ctx, set, view); err != nil {
		return nil, err
	}
	r.SourceClusterId = view.clusterID
	adoptable := set.allowAdoption(m.Store.Image(), view)
	resp := trial.plan(ctx, set, view)
	resp.Topics = adoptable
	if req.DryRun {
		return resp, nil
	}
	err = m.Controller.UpdateMirrors(completingWith(ctx, resp), func(img *metadata.Image) ([]metadata.Record, error) {
		return []metadata.Record{r}, checkName(img)
	})
	if err != nil {
		return nil, err
	}
	// The next command expects the topics to exist.
	poll(ctx, firstRoundWait, func() bool {
		l := m.findLink(r)
		return l != nil && l.syncer.state.Load().topicProblems != nil
	})
	return resp, nil
}

const firstRoundWait = 10 * time.Second

// poll calls isDone until it returns true, the timeout has passed or ctx ends.
func poll(ctx context.Context, timeout time.Duration, isDone func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = rpc.Retry(ctx, func() (retry bool, err error) { return !isDone(), nil }) // the caller knows the last result
}

func (m *Manager) alter(ctx context.Context, req *request) (*response, error) {
	current, err := findMirror(m.Store.Image(), req)
	if err != nil {
		return nil, err
	}
	r := new(*current)
	applySettings(r, req)
	set, err := compileSettings(r)
	if err != nil {
		return nil, rejectf("%v", err)
	}
	if !slices.Equal(r.IncludeTopics, current.IncludeTopics) || !slices.Equal(r.ExcludeTopics, current.ExcludeTopics) {
		trial := m.newLink(r)
		defer trial.source.close()
		if view, err := trial.checkSource(ctx, r); err == nil { // The patterns may change while the source is down.
			if err := m.checkSchemas(ctx, set, view); err != nil {
				return nil, err
			}
		}
	}
	var adoptable []string
	if req.Bootstrap != nil || req.ConfigFile != nil || req.Adopt > 0 {
		trial := m.newLink(r)
		defer trial.source.close()
		view, err := trial.checkSource(ctx, r)
		if err != nil {
			return nil, err
		}
		req.Bootstrap = r.Bootstrap
		if req.Adopt > 0 {
			adoptable = set.allowAdoption(m.Store.Image(), view)
		}
	}
	return m.change(ctx, req, func(img *metadata.Image, s *settings, resp *response) ([]metadata.Record, error) {
		applySettings(s.MirrorRecord, req)
		s.AdoptableTopicIds = set.AdoptableTopicIds
		resp.Topics = adoptable
		if excluded := slices.DeleteFunc(namesOf(s.listMirrored(img)), set.topics.selects); len(excluded) > 0 {
			resp.Notes = append(resp.Notes, "these topics no longer match the mirror's patterns, "+
				"but are still copied until you delete or promote them: "+health.Abbreviate(excluded, 20))
		}
		return []metadata.Record{s.MirrorRecord}, nil
	})
}

func (m *Manager) dismiss(ctx context.Context, req *request) (*response, error) {
	return m.change(ctx, req, func(img *metadata.Image, s *settings, resp *response) (records []metadata.Record, _ error) {
		dismissed := health.Findings{}
		var mirrored []string
		for _, name := range req.Topics {
			switch {
			case !s.hasPromoted(name):
				mirrored = append(mirrored, name)
			case img.Topic(name) != nil:
				return nil, rejectf("Topic %s has been promoted. To copy it again, first delete the local topic.", name)
			default:
				s.forgetPromotion(name)
				records = []metadata.Record{s.MirrorRecord}
				resp.Topics = append(resp.Topics, name)
				dismissed.Add(name, "the topic no longer counts as promoted, and is copied again if it matches the mirror's patterns")
			}
		}
		topics, err := s.resolveTopics(img, mirrored)
		if len(req.Topics) > 0 && len(mirrored) == 0 {
			topics = nil
		}
		for _, t := range topics {
			if r := *img.MirroredTopic(t.ID); len(r.Incidents) > 0 {
				addIncidents(dismissed, dismissed, t.Name, &r)
				r.Incidents = nil
				records = append(records, &r)
				resp.Topics = append(resp.Topics, t.Name)
			}
		}
		resp.Notes = dismissed.Lines()
		return records, err
	})
}

func (m *Manager) delete(ctx context.Context, req *request) (*response, error) {
	return m.change(ctx, req, func(img *metadata.Image, s *settings, resp *response) (records []metadata.Record, _ error) {
		topics := s.listMirrored(img)
		resp.Topics = namesOf(topics)
		switch {
		case len(topics) == 0:
		case !req.DeleteTopics:
			return nil, rejectf("Mirror %[1]s still has read-only topics (%[2]s). Keep them with `jocko mirror promote %[1]s`, "+
				"or delete them with --delete-topics.", s.Name, health.Abbreviate(resp.Topics, 5))
		case !config.DeleteTopicEnable.In(m.Config(img)):
			return nil, protocol.ErrTopicDeletionDisabled
		}
		for _, t := range topics {
			records = append(records, &protocol.RemoveTopicRecord{TopicId: t.ID})
		}
		return append(records, &protocol.MirrorRecord{Name: s.Name}), nil
	})
}
