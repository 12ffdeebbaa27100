package node

import (
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// newAuthorizer returns the configured authorizer, or nil if there is none. The ACLs are part of the metadata image,
// so a broker has them as soon as it has caught up, which is before its listeners open.
func newAuthorizer(cfg config.Lookup) (*acl.Authorizer, error) {
	if err := config.CheckAuthorizer(cfg); err != nil || !config.HasAuthorizer(cfg) {
		return nil, err
	}
	return acl.NewAuthorizer(config.SuperUserList(cfg), config.AllowEveryoneIfNoACLFound.In(cfg)), nil
}

// logAuthorizerProblems warns about a configuration that is valid but probably unintended.
func (n *Node) logAuthorizerProblems(img *metadata.Image) {
	switch acls := img.ACLCount(); {
	case n.role == config.ControllerOnly: // brokers authorize the requests that they forward
	case n.authorizer == nil && acls > 0:
		n.env.Logger.Warn("cluster has ACLs, but this broker has no authorizer and allows everything", "acls", acls)
	case n.authorizer != nil && acls == 0 && len(n.authorizer.SuperUsers) == 0 && !n.authorizer.AllowIfNoACL:
		n.env.Logger.Warn("authorizer has no super users and no ACLs; every request will be denied")
	}
}
