package routing

import (
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// warnEvery is the least time between two warnings of one kind about one region.
const warnEvery = time.Minute

type logLimiter struct {
	mu   sync.Mutex
	next time.Time
}

func (l *logLimiter) allow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next) {
		return false
	}
	l.next = now.Add(warnEvery)
	return true
}

// IsChange reports whether a control-plane target changes something.
func IsChange(target string) bool {
	_, operation, _ := strings.Cut(target, ".")
	return !strings.HasPrefix(operation, "Describe") && !strings.HasPrefix(operation, "List") && !strings.HasPrefix(operation, "Get")
}

// Warner logs table changes that are signed for a linked region but were not forwarded.
type Warner struct {
	regions perRegion[logLimiter]
	log     *slog.Logger
}

// NewWarner returns a Warner for the regions that linked accepts, which can change.
func NewWarner(linked func(region string) bool, log *slog.Logger) *Warner {
	w := &Warner{log: log}
	w.regions.linked, w.regions.create = linked, func() *logLimiter { return new(logLimiter) }
	return w
}

// Check logs a table change if it is signed for a linked region.
func (w *Warner) Check(r *http.Request) {
	region := auth.SignedRegion(r)
	if w.regions.linked(region) && w.regions.get(region).allow() {
		_, operation, _ := strings.Cut(awsjson.Target(r), ".")
		w.log.Warn("a table change signed for another region is handled by this region; to forward it, set --routing-listen and send it to that port",
			"operation", operation, "signed_region", region, "client", r.RemoteAddr)
	}
}
