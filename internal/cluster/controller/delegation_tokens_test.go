package controller

import (
	"strconv"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestTokenLimitIsPerRequester checks that one principal cannot use up the tokens of all others.
func TestTokenLimitIsPerRequester(t *testing.T) {
	img := metadata.Empty()
	create := func(requester string) protocol.Error {
		records, resp := alterToken(img, &protocol.AlterDelegationTokenRequest{
			Operation: protocol.TokenCreate, TokenId: strconv.Itoa(img.DelegationTokenCount()), Owner: requester, Requester: requester,
		}, time.Now())
		var err error
		if img, _, err = img.Apply(records); err != nil {
			t.Fatal(err)
		}
		return protocol.Error(resp.ErrorCode)
	}
	for range 1000 {
		if code := create("User:mallory"); code != 0 {
			t.Fatal(code)
		}
	}
	if mallory, alice := create("User:mallory"), create("User:alice"); mallory != protocol.ErrPolicyViolation || alice != 0 {
		t.Errorf("got %v at the limit and %v for another user, want POLICY_VIOLATION and no error", mallory, alice)
	}
}

// A request that the broker forwarded before it saw the deletion of its user must not leave a token behind.
func TestDeletedUserCreatesNoToken(t *testing.T) {
	img := mustApply(t, metadata.Empty(), []metadata.Record{&protocol.UserScramCredentialRecord{Name: "alice", Mechanism: 2}})
	for _, c := range []struct {
		requester   string
		isSCRAMUser bool
		code        protocol.Error
	}{
		{"User:alice", true, 0},
		{"User:deleted", true, protocol.ErrDelegationTokenRequestNotAllowed},
		{"User:CN=app", false, 0},
	} {
		_, resp := alterToken(img, &protocol.AlterDelegationTokenRequest{
			TokenId: "id", Requester: c.requester, RequesterIsScramUser: c.isSCRAMUser,
		}, time.Now())
		if code := protocol.Error(resp.ErrorCode); code != c.code {
			t.Errorf("%+v: got %v", c, code)
		}
	}
}
