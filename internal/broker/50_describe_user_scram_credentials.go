package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeUserScramCredentials (key 50, KIP-554)
//
//   - Returns no credentials, because this version does not support SCRAM.
//   - A named user gets RESOURCE_NOT_FOUND. A user named more than once gets a single DUPLICATE_RESOURCE.
func (b *Broker) describeUserScramCredentials(_ context.Context, rq *Request,
	m *protocol.DescribeUserScramCredentialsRequest,
) *protocol.DescribeUserScramCredentialsResponse {
	if code, text := rq.authError(toDescribeCluster); code != 0 {
		return &protocol.DescribeUserScramCredentialsResponse{ErrorCode: code, ErrorMessage: text}
	}
	resp := &protocol.DescribeUserScramCredentialsResponse{ErrorMessage: new("")}
	counts := make(map[string]int)
	for _, user := range m.Users {
		counts[user.Name]++
	}
	for _, user := range m.Users {
		n := counts[user.Name]
		if n == 0 {
			continue
		}
		delete(counts, user.Name)
		resp.Results = append(resp.Results, noCredentials(user.Name, n > 1))
	}
	return resp
}

func noCredentials(user string, duplicate bool,
) protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult {
	code := protocol.ErrResourceNotFound
	text := "Attempt to describe a user credential that does not exist: " + user
	if duplicate {
		code = protocol.ErrDuplicateResource
		text = "Cannot describe SCRAM credentials for the same user twice in a single request: " +
			user
	}
	return protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult{
		User: user, ErrorCode: int16(code), ErrorMessage: &text,
	}
}
