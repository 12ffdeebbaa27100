package admin

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func (*Service) describeTiers(_ context.Context, rq Request, m *protocol.DescribeTiersRequest) (*protocol.DescribeTiersResponse, error) {
	img := rq.Image()
	names := slices.Compact(slices.Sorted(slices.Values(m.Topics))) // A repeated name must not multiply the response.
	if len(names) == 0 {
		for t := range img.Topics() {
			names = append(names, t.Name)
		}
	}
	resp := new(protocol.DescribeTiersResponse)
	for _, name := range names {
		t := img.Topic(name)
		if t == nil || !img.HasTier(t.ID) || !rq.Has(toDescribeTopic, name) {
			continue
		}
		out := protocol.DescribeTiersResponseTopic{Topic: name}
		for _, p := range t.Partitions {
			if chain := img.Tier(t.ID, p.ID); chain != nil {
				out.Partitions = append(out.Partitions, protocol.DescribeTiersResponsePartition{
					Partition: p.ID, Start: chain.Start, End: chain.End, Bytes: chain.Bytes,
				})
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, nil
}

func (s *Service) acceptTierLoss(ctx context.Context, rq Request, m *protocol.AcceptTierLossRequest,
) (*protocol.AcceptTierLossResponse, error) {
	return forward[*protocol.AcceptTierLossResponse](ctx, s, rq, m)
}

func (*Service) logAcceptedLoss(rq Request, m *protocol.AcceptTierLossRequest, r *protocol.AcceptTierLossResponse, err error) {
	logBackupChange(rq, "accept-loss", m.DryRun, r, err, func() *backupChange {
		return &backupChange{backup: r.BackupId, requested: m.Topics}
	})
}
