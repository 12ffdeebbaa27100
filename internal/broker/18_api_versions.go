package broker

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ApiVersions (key 18)
//
//   - Lists the APIs in the table in apis.go, and the supported and finalized features. Only Jocko's own tools also see Admin.
//   - An unknown version gets a v0 response with UNSUPPORTED_VERSION and the supported range, so that the client can
//     retry (KIP-511). The response header never has tagged fields.
//
// v3 client software name and version, features. v4 features whose minimum is 0. v5 the cluster and node that the
// client expects (KIP-1242).
func (b *Broker) apiVersions(_ context.Context, rq *Request,
	m *protocol.ApiVersionsRequest,
) *protocol.ApiVersionsResponse {
	resp := &protocol.ApiVersionsResponse{FinalizedFeaturesEpoch: -1}
	if rq.Version() >= 3 && (!softwareName.MatchString(m.ClientSoftwareName) ||
		!softwareName.MatchString(m.ClientSoftwareVersion)) {
		resp.ErrorCode = int16(protocol.ErrInvalidRequest)
		resp.ApiKeys = []protocol.ApiVersionsResponseApiVersion{}
		return resp
	}
	// The cluster ID and node ID must be given together.
	if rq.Version() >= 5 && (m.ClusterId != nil) != (m.NodeId != -1) {
		resp.ErrorCode = int16(protocol.ErrInvalidRequest)
		resp.ApiKeys = []protocol.ApiVersionsResponseApiVersion{}
		return resp
	}
	if rq.Version() >= 5 && b.misrouted(rq, m) {
		resp.ErrorCode = int16(protocol.ErrRebootstrapRequired)
		resp.ApiKeys = []protocol.ApiVersionsResponseApiVersion{}
		return resp
	}
	rq.connection().software = software{ // kept for the life of the connection, so not at any length
		fmt.Sprintf("%.256s", m.ClientSoftwareName), fmt.Sprintf("%.256s", m.ClientSoftwareVersion),
	}
	if s := rq.connection().sasl; s != nil && s.state == awaitingVersions {
		s.state = awaitingHandshake
	}
	if m.IncludePrincipal {
		resp.Principal = rq.connection().principal.String()
	}
	resp.ApiKeys = b.versions()
	if strings.HasPrefix(m.ClientSoftwareName, protocol.AdminClientPrefix) {
		resp.ApiKeys = append(resp.ApiKeys, protocol.ApiVersionsResponseApiVersion{
			ApiKey: int16(protocol.Admin), MinVersion: protocol.Admin.MinVersion(), MaxVersion: protocol.Admin.MaxVersion(),
		})
	}
	img := rq.Image
	for _, f := range controller.Features {
		if rq.Version() < 4 && f.Min == 0 {
			continue // v3 clients reject a minimum of 0
		}
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			protocol.ApiVersionsResponseSupportedFeatureKey{
				Name: f.Name, MinVersion: f.Min,
				MaxVersion: f.Max,
			})
	}
	resp.FinalizedFeaturesEpoch = img.FeaturesEpoch()
	for name, level := range img.Features() {
		if level > 0 {
			resp.FinalizedFeatures = append(resp.FinalizedFeatures,
				protocol.ApiVersionsResponseFinalizedFeatureKey{
					Name: name, MaxVersionLevel: level,
					MinVersionLevel: level,
				})
		}
	}
	return resp
}

// softwareName matches valid client software names and versions (KIP-511).
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// misrouted reports whether the client expected a different cluster or node.
func (b *Broker) misrouted(rq *Request, m *protocol.ApiVersionsRequest) bool {
	return m.ClusterId != nil && *m.ClusterId != rq.Image.ClusterID() || m.NodeId >= 0 &&
		m.NodeId != int32(b.Store.Self())
}

// versions returns the API table in ApiVersions format.
func (b *Broker) versions() []protocol.ApiVersionsResponseApiVersion {
	var keys []protocol.ApiVersionsResponseApiVersion
	for i := range b.apis {
		a := &b.apis[i]
		keys = append(keys, protocol.ApiVersionsResponseApiVersion{
			ApiKey:     int16(a.key),
			MinVersion: a.minAdvertised, MaxVersion: a.max,
		})
	}
	return keys
}

// unsupportedAPIVersions returns the response to an ApiVersions request of an unknown version.
func unsupportedAPIVersions(b *Broker) *protocol.ApiVersionsResponse {
	a := b.lookup(protocol.ApiVersions)
	return &protocol.ApiVersionsResponse{
		ErrorCode: int16(protocol.ErrUnsupportedVersion),
		ApiKeys: []protocol.ApiVersionsResponseApiVersion{{
			ApiKey:     int16(a.key),
			MinVersion: a.minAdvertised, MaxVersion: a.max,
		}},
	}
}
