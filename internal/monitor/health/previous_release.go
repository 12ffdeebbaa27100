package health

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DecodePreviousReport returns the report with which a node of 1.0.0 has answered IncludeHealth, or that node's error.
func DecodePreviousReport(resp *protocol.DescribeClusterResponse) (*Report, error) {
	if err := protocol.ErrorFrom(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Health) == 0 {
		return nil, errors.New("the node has returned no health report")
	}
	return DecodeReport(&resp.Health[0]), nil
}
