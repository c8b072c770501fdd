package zeroetl

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

const (
	// RedshiftRefreshInterval is the default refresh interval of a new integration with Redshift.
	RedshiftRefreshInterval = 15 * time.Minute
	// maxRefreshInterval keeps a watermark within the shortest recovery window, which is a day.
	maxRefreshInterval = 12 * time.Hour
	// quickRetries is how long failed work is repeated before it waits for the next refresh. Redshift
	// Serverless charges a minute for the first attempt in any case.
	quickRetries = 30 * time.Second
)

// RefreshInterval returns the time between refreshes, or 0 if changes are applied continuously.
func (i *Integration) RefreshInterval() time.Duration {
	return time.Duration(i.RefreshSeconds) * time.Second
}

func checkInterval(d time.Duration) error {
	if d < 0 || d > maxRefreshInterval || d%time.Minute != 0 {
		return storage.Validationf("the refresh interval must be 0, or whole minutes from 1m to 12h")
	}
	return nil
}

// initialInterval returns the refresh interval of a new integration.
func (s *Service) initialInterval(r Request) (time.Duration, error) {
	if r.RefreshInterval != nil {
		return *r.RefreshInterval, checkInterval(*r.RefreshInterval)
	}
	if e := s.endpoints[r.Warehouse]; e != nil && e.Redshift() {
		return RedshiftRefreshInterval, nil
	}
	return 0, nil
}

// SetRefreshInterval changes an integration's refresh interval. Changes that are waiting are then
// applied at once.
func (s *Service) SetRefreshInterval(ctx context.Context, name string, d time.Duration) (*Description, error) {
	i, err := s.get(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := checkInterval(d); err != nil {
		return nil, err
	}
	i, err = s.update(ctx, i, func(i *Integration) error {
		if i.State == Deleting {
			return storage.Validationf("integration %q is being deleted", name)
		}
		i.RefreshSeconds = int64(d / time.Second)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return new(i.describe(s.now())), nil
}

// nextRefresh returns the first multiple of the interval after now. Integrations thus refresh
// together, and share the warehouse's minimum charge, without knowing of each other.
func nextRefresh(now time.Time, interval time.Duration) time.Time {
	if interval == 0 {
		return now.Add(roundInterval).UTC().Truncate(time.Second)
	}
	seconds := int64(interval / time.Second)
	return time.Unix((now.Unix()/seconds+1)*seconds, 0).UTC()
}

// refreshTime is how much longer than a continuous round a refresh may take.
func refreshTime(interval time.Duration) time.Duration { return min(interval, roundTimeout) }

// overdue returns the part of a lag that neither the refresh interval nor the archive's explains.
func (i *Integration) overdue(now time.Time, lag time.Duration) time.Duration {
	if i.State != Active || i.NextRefresh.IsZero() {
		return lag
	}
	interval := i.RefreshInterval()
	late := max(now.Sub(i.NextRefresh), lag-interval-maxArchiveLag) - refreshTime(interval)
	return min(max(late, 0), lag)
}

// errPostponed says that failed work waits for the next refresh. The status keeps the failure.
var errPostponed = errors.New("waiting for the next refresh")

// retries limits the attempts at work that fails in the warehouse, since each of them is billed.
type retries struct {
	// since is the time of the first consecutive failure, and until the end of the pause.
	since, until time.Time
	err          error
}

func (r retries) failed(now time.Time, interval time.Duration, err error) retries {
	if r.err = err; r.since.IsZero() {
		r.since = now
	}
	if interval > 0 && now.Sub(r.since) >= quickRetries {
		r.until = nextRefresh(now, interval)
	}
	return r
}

// paused also ends a pause early if the interval was shortened or the clock set back.
func (r retries) paused(now time.Time, interval time.Duration) bool {
	return interval > 0 && now.Before(r.until) && r.until.Sub(now) <= interval
}

// loadRetries has the retries of the loads whose last step on this node failed, by load ID.
type loadRetries struct {
	mu    sync.Mutex
	loads map[string]retries
}

func (l *loadRetries) get(load string) retries {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loads[load]
}

// record notes the outcome of a step that has used the warehouse.
func (l *loadRetries) record(load string, now time.Time, interval time.Duration, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil || interval == 0 {
		delete(l.loads, load)
		return
	}
	// Loads that have ended leave their entries behind.
	if _, known := l.loads[load]; !known && len(l.loads) >= 2*MaxIntegrations || l.loads == nil {
		l.loads = map[string]retries{}
	}
	l.loads[load] = l.loads[load].failed(now, interval, err)
}
