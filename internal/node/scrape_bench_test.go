package node

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// BenchmarkScrape scrapes a broker of 10,000 partitions, without and with series for each of them.
func BenchmarkScrape(b *testing.B) {
	for name, limit := range map[string]string{"sums": "1000", "each partition": "100000"} {
		b.Run(name, func(b *testing.B) {
			n := run(b, Env{}, config.Map{"metrics.partitions.max": limit})
			adm := kadm.NewClient(client(b, n))
			for i := range 10 {
				topic := fmt.Sprint("topic-", i)
				if _, err := adm.CreateTopic(testContext(b), 1000, 1, nil, topic); err != nil {
					b.Fatal(err)
				}
			}
			h := n.metrics.Handler()
			b.ReportAllocs()
			var size int
			for b.Loop() {
				rsp := httptest.NewRecorder()
				h.ServeHTTP(rsp, httptest.NewRequest(http.MethodGet, "/metrics", nil))
				body, _ := io.ReadAll(rsp.Body)
				size = len(body)
			}
			b.ReportMetric(float64(size), "B/scrape")
		})
	}
}
