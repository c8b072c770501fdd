package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Replication with a region below command.MinVersion pauses in both directions. No lane to it connects, so to
// this side it is unreachable. The server refuses its batches and calls, but accepts its streams: it needs
// one for the metadata exchange, which is where it reports its cluster version. Nothing about that version
// is stored, and every attempt to connect asks again, so replication resumes by itself.
//
// Introduce, Lookup and Forward do not depend on the cluster version.

var errOutdated = fmt.Errorf("its cluster version is below %d, so replication is paused. Upgrade all its nodes, and finalize the upgrade if it is held", command.MinVersion)

// retryPausedMillis is when a batch that was refused for its region's cluster version should come again.
const retryPausedMillis = 1000

// versionReport is the part of a message of the metadata exchange that has its sender's cluster version.
// On its own, it is a request that changes nothing.
type versionReport struct {
	ClusterVersion command.ClusterVersion `json:"level"`
}

// checkVersion exchanges cluster versions with the peer, and refuses one that is too low.
func (s *session) checkVersion(ctx context.Context) error {
	l := s.lane.link
	if l.options.Level == nil {
		return nil
	}
	request, _ := json.Marshal(versionReport{l.options.Level()}) // it has only an integer
	reply, err := s.exchange(ctx, request)
	if err != nil {
		return err
	}
	return l.readVersion(reply)
}

// readVersion records the cluster version in a message of the other region, and refuses one that is too low.
func (l *Link) readVersion(message []byte) error {
	if l == nil || l.options.Level == nil {
		return nil
	}
	var report versionReport
	if err := json.Unmarshal(message, &report); err != nil {
		return fmt.Errorf("link: read the cluster version of region %s: %w", l.options.Remote, err)
	}
	return l.recordVersion(report.ClusterVersion)
}

// recordVersion returns errOutdated if the other region's cluster version is too low. 0 is that of a node too old to report one.
func (l *Link) recordVersion(clusterVersion command.ClusterVersion) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.current = clusterVersion >= command.MinVersion; !l.mu.current {
		l.mu.outdatedAt = time.Now()
		return errOutdated
	}
	if l.outdatedLocked() { // the region has been upgraded
		l.wakeLanesLocked()
	}
	l.mu.outdatedAt = time.Time{}
	return nil
}

// outdatedLocked reports whether the other region was outdated a moment ago. One that has been silent since may have been upgraded.
func (l *Link) outdatedLocked() bool { return time.Since(l.mu.outdatedAt) < refusalRetention }

func (l *Link) version() (current, outdated bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.current, l.outdatedLocked()
}

// requireVersion refuses a batch or a call of a region that is not known to have command.MinVersion.
func (s *Server) requireVersion(ctx context.Context, region string) error {
	l := s.options.Link(region)
	if l == nil || l.options.Level == nil {
		return nil
	}
	switch current, outdated := l.version(); {
	case current:
		return nil
	case outdated:
		return s.errRefusing(region, errOutdated)
	case !l.currentElsewhere(ctx):
		return s.errRefusing(region, errors.New("its cluster version is not known yet"))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.current = true
	return nil
}

func (s *Server) errRefusing(region string, cause error) error {
	return fmt.Errorf("%s refuses %s: %w", s.options.Self.Region, region, cause)
}

// currentElsewhere reports whether another node has learned that the other region has command.MinVersion. If this
// region cannot connect to it, only the node that serves its metadata exchange learns that.
func (l *Link) currentElsewhere(ctx context.Context) bool {
	if l.options.Members == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	return slices.Contains(loop.Map(l.options.Members.Nodes(), func(node string) bool {
		m, err := l.options.Members.Member(ctx, node)
		reported := err == nil && slices.Contains(m.Current, l.options.Remote)
		if reported {
			cancel()
		}
		return reported
	}), true)
}

// Outdated reports whether the other region has responded a moment ago, and was below command.MinVersion.
func (l *Link) Outdated() bool {
	_, outdated := l.version()
	return outdated
}

// Current reports whether the other region had command.MinVersion when it last reported its cluster version.
func (l *Link) Current() bool {
	current, _ := l.version()
	return current
}
