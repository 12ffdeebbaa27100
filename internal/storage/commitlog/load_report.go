package commitlog

import (
	"sync"
	"sync/atomic"
	"time"
)

// loadReportInterval is how often a slow startup logs its progress.
const loadReportInterval = 5 * time.Second

// loadReport logs the progress of loading one log directory.
type loadReport struct {
	dir    *logDir
	total  int // number of partitions
	loaded atomic.Int64
	done   chan struct{}
	ended  sync.WaitGroup
}

// reportLoad logs a warning after an unclean shutdown, and logs progress until end is called.
func reportLoad(dir *logDir, partitions int) *loadReport {
	r := &loadReport{dir: dir, total: partitions, done: make(chan struct{})}
	if dir.recovered {
		dir.env.opt.Logger.Warn("unclean shutdown detected; recovering logs",
			"dir", dir.path, "partitions", partitions)
	}
	r.ended.Go(r.run)
	return r
}

func (r *loadReport) run() {
	tick := time.NewTicker(loadReportInterval)
	defer tick.Stop()
	for seconds := loadReportInterval; ; seconds += loadReportInterval {
		select {
		case <-tick.C:
			r.dir.env.opt.Logger.Info("still loading partitions", "dir", r.dir.path, "loaded",
				r.loaded.Load(), "total", r.total, "seconds", seconds.Seconds())
		case <-r.done:
			return
		}
	}
}

// end stops the progress reports and waits for the reporting goroutine.
func (r *loadReport) end() {
	close(r.done)
	r.ended.Wait()
}
