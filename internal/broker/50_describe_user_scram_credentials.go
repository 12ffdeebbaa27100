package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// DescribeUserScramCredentials (key 50, KIP-554)
//
//   - Lists the mechanisms and iteration counts of the named users, or of all users if none is named.
//   - An unknown user gets RESOURCE_NOT_FOUND. A user named more than once gets a single DUPLICATE_RESOURCE.
func (b *Broker) describeUserScramCredentials(_ context.Context, rq *Request,
	m *protocol.DescribeUserScramCredentialsRequest,
) *protocol.DescribeUserScramCredentialsResponse {
	if code, text := rq.authError(toDescribeCluster); code != 0 {
		resp := &protocol.DescribeUserScramCredentialsResponse{ErrorCode: code, ErrorMessage: text}
		for range m.Users { // Kafka omits the names
			resp.Results = append(resp.Results, protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult{
				ErrorCode: code, ErrorMessage: text,
			})
		}
		return resp
	}
	var users []string
	counts := make(map[string]int)
	for _, user := range m.Users {
		if counts[user.Name]++; counts[user.Name] == 1 {
			users = append(users, user.Name)
		}
	}
	if len(m.Users) == 0 {
		for c := range rq.Image.SCRAMCredentials() {
			if counts[c.Name] == 0 {
				users = append(users, c.Name)
				counts[c.Name] = 1
			}
		}
	}
	resp := &protocol.DescribeUserScramCredentialsResponse{ErrorMessage: new("")}
	for _, user := range users {
		resp.Results = append(resp.Results, describeUser(rq.Image, user, counts[user] > 1))
	}
	return resp
}

func describeUser(img *metadata.Image, user string, duplicate bool,
) (r protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult) {
	r.User, r.ErrorMessage = user, new("")
	if duplicate {
		r.ErrorCode = int16(protocol.ErrDuplicateResource)
		*r.ErrorMessage = "Cannot describe SCRAM credentials for the same user twice in a single request: " + user
		return r
	}
	for _, mechanism := range sasl.SCRAMTypes {
		if c := img.SCRAMCredential(user, mechanism); c != nil {
			r.CredentialInfos = append(r.CredentialInfos,
				protocol.DescribeUserScramCredentialsResponseCredentialInfo{Mechanism: mechanism, Iterations: c.Iterations})
		}
	}
	if len(r.CredentialInfos) == 0 {
		r.ErrorCode = int16(protocol.ErrResourceNotFound)
		*r.ErrorMessage = "Attempt to describe a user credential that does not exist: " + user
	}
	return r
}
