package coordtest

import "github.com/travisjeffery/jocko/internal/cluster/metadata"

// Store returns a metadata store for broker self that holds image.
func Store(self metadata.BrokerID, image *metadata.Image) *metadata.Store {
	s := metadata.NewStore()
	s.SetSelf(self)
	s.Load(image, 0)
	return s
}
