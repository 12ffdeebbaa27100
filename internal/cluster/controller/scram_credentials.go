package controller

import (
	"bytes"
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// AlterUserScramCredentials creates, replaces and deletes SCRAM credentials (KIP-554). The response has one result
// per user.
func (c *Client) AlterUserScramCredentials(ctx context.Context, m *protocol.AlterUserScramCredentialsRequest,
) *protocol.AlterUserScramCredentialsResponse {
	for i := range m.Upsertions { // the operation can outlive the request's frame
		u := &m.Upsertions[i]
		u.Salt = bytes.Clone(u.Salt)
		u.SaltedPassword = bytes.Clone(u.SaltedPassword)
	}
	resp, err := send[*protocol.AlterUserScramCredentialsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return RejectCredentialChanges(m, err)
	}
	return resp
}

// RejectCredentialChanges returns the response in which every user fails with err.
func RejectCredentialChanges(m *protocol.AlterUserScramCredentialsRequest, err error,
) *protocol.AlterUserScramCredentialsResponse {
	var changes credentialChanges
	for _, d := range m.Deletions {
		changes.add(d.Name, nil, err)
	}
	for i := range m.Upsertions {
		changes.add(m.Upsertions[i].Name, nil, err)
	}
	_, resp := changes.result()
	return resp
}

// alterCredentials processes an AlterUserScramCredentials request.
func alterCredentials(img *metadata.Image, m *protocol.AlterUserScramCredentialsRequest,
) ([]metadata.Record, *protocol.AlterUserScramCredentialsResponse) {
	var changes credentialChanges
	for _, d := range m.Deletions {
		err := checkUserAndMechanism(d.Name, d.Mechanism)
		if err == nil && img.SCRAMCredential(d.Name, d.Mechanism) == nil {
			err = protocol.Reject(protocol.ErrResourceNotFound, "Attempt to delete a user credential that does not exist")
		}
		changes.add(d.Name, &protocol.RemoveUserScramCredentialRecord{Name: d.Name, Mechanism: d.Mechanism}, err)
	}
	for i := range m.Upsertions {
		u := &m.Upsertions[i]
		changes.add(u.Name, sasl.NewCredential(u), checkUpsertion(u))
	}
	records, resp := changes.result()
	return append(records, removeTokensOfDeletedUsers(img, records)...), resp
}

// removeTokensOfDeletedUsers returns the records that remove the delegation tokens whose owner or requester loses its last
// credential with changes, which has at most one record per user. Both have received the token's secret.
func removeTokensOfDeletedUsers(img *metadata.Image, changes []metadata.Record) (records []metadata.Record) {
	deleted := make(map[string]bool) // by principal
	for _, change := range changes {
		if r, ok := change.(*protocol.RemoveUserScramCredentialRecord); ok && countCredentials(img, r.Name) == 1 {
			deleted["User:"+r.Name] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	for t := range img.DelegationTokens() {
		if deleted[t.Owner] || deleted[t.Requester] {
			records = append(records, &protocol.RemoveDelegationTokenRecord{TokenId: t.TokenId})
		}
	}
	return records
}

// countCredentials returns the number of mechanisms for which a user has a credential.
func countCredentials(img *metadata.Image, user string) (n int) {
	for _, mechanism := range sasl.SCRAMTypes {
		if img.SCRAMCredential(user, mechanism) != nil {
			n++
		}
	}
	return n
}

// credentialChanges collects the outcome of a request for each user. The zero value is empty.
type credentialChanges struct {
	users  []string // in request order
	byUser map[string]credentialChange
}

type credentialChange struct {
	record metadata.Record // ignored if err is set
	err    error
}

// add records a change. As in Kafka, a user's first error stands, and a second change is an error even if it is for
// another mechanism.
func (c *credentialChanges) add(user string, record metadata.Record, err error) {
	if c.byUser == nil {
		c.byUser = make(map[string]credentialChange)
	}
	switch earlier, found := c.byUser[user]; {
	case !found:
		c.users = append(c.users, user)
		c.byUser[user] = credentialChange{record, err}
	case earlier.err == nil:
		c.byUser[user] = credentialChange{err: protocol.Reject(protocol.ErrDuplicateResource,
			"A user credential cannot be altered twice in the same request")}
	}
}

func (c *credentialChanges) result() (records []metadata.Record, resp *protocol.AlterUserScramCredentialsResponse) {
	resp = &protocol.AlterUserScramCredentialsResponse{}
	for _, user := range c.users {
		change := c.byUser[user]
		if change.err == nil {
			records = append(records, change.record)
		}
		code, text := protocol.CodeAndText(change.err)
		resp.Results = append(resp.Results, protocol.AlterUserScramCredentialsResponseAlterUserScramCredentialsResult{
			User: user, ErrorCode: code, ErrorMessage: text,
		})
	}
	return records, resp
}

func checkUserAndMechanism(user string, mechanism int8) error {
	switch {
	case user == "":
		return protocol.Reject(protocol.ErrUnacceptableCredential, "Username must not be empty")
	case !slices.Contains(sasl.SCRAMTypes, mechanism):
		return protocol.Reject(protocol.ErrUnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}

func checkUpsertion(u *sasl.Upsertion) error {
	switch err := checkUserAndMechanism(u.Name, u.Mechanism); {
	case err != nil:
		return err
	case u.Iterations < sasl.MinIterations:
		return protocol.Reject(protocol.ErrUnacceptableCredential, "Too few iterations")
	case u.Iterations > sasl.MaxIterations:
		return protocol.Reject(protocol.ErrUnacceptableCredential, "Too many iterations")
	case len(u.SaltedPassword) == 0: // it would let anyone log in
		return protocol.Reject(protocol.ErrUnacceptableCredential, "Salted password must not be empty")
	}
	return nil
}

// CreateFirstUsers stores credentials if the cluster has no SCRAM user, and reports whether it did. Errors include
// UNSUPPORTED_VERSION while the cluster has a node that cannot store them.
func (c *Client) CreateFirstUsers(ctx context.Context, credentials []sasl.Upsertion) (created bool, err error) {
	m := &protocol.CreateFirstUsersRequest{}
	for _, u := range credentials {
		m.Credentials = append(m.Credentials, protocol.CreateFirstUsersRequestCredential(u))
	}
	resp, err := send[*protocol.CreateFirstUsersResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return false, err
	}
	if resp.ErrorCode != 0 {
		return false, protocol.Reject(protocol.Error(resp.ErrorCode), *resp.ErrorMessage)
	}
	return resp.Created, nil
}

// createFirstUsers processes a CreateFirstUsers request.
func createFirstUsers(img *metadata.Image, m *protocol.CreateFirstUsersRequest,
) (records []metadata.Record, resp *protocol.CreateFirstUsersResponse) {
	resp = &protocol.CreateFirstUsersResponse{}
	if img.SCRAMCredentialCount() > 0 {
		return nil, resp
	}
	var err error
	for i := 0; i < len(m.Credentials) && err == nil; i++ {
		u := sasl.Upsertion(m.Credentials[i])
		records = append(records, sasl.NewCredential(&u))
		err = checkUpsertion(&u)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return nil, resp
	}
	resp.Created = true
	return records, resp
}
