package console

import (
	"context"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// describePermissions returns what the user may change in the cluster, and in the parameters topic and group if they are
// present. It only selects the controls to show: the brokers authorize each change.
func describePermissions(ctx context.Context, c *call) (*client.Permissions, error) {
	return client.DescribePermissions(ctx, c.adm, c.optionalParam("topic"), c.optionalParam("group"))
}

// optionalParam returns a query parameter, or nil if it is absent. An empty one can be valid, as a group ID is.
func (c *call) optionalParam(name string) *string {
	if !c.request.URL.Query().Has(name) {
		return nil
	}
	return new(c.param(name))
}
