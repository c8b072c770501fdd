package integrity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// Groups that could not be compared are tried in up to verifyRounds rounds, roundPause apart. That
	// outlasts an election.
	verifyRounds = 5
	roundPause   = 2 * time.Second
	// restartTimeout is how long a node that stops answering during its scrub may take to return. It gets a
	// second more for each startBytesPerSecond of its files, because a start reads the index of every SSTable.
	restartTimeout      = time.Minute
	startBytesPerSecond = 1 << 30
	scrubAttempts       = 3
	// maxUnchecked bounds the groups that a Verification names.
	maxUnchecked = 100
)

// Verification is the progress or the result of a check on demand.
type Verification struct {
	// Nodes have to be scrubbed, and Groups compared.
	Nodes          int `json:"nodes"`
	NodesScrubbed  int `json:"nodesScrubbed"`
	Groups         int `json:"groups"`
	GroupsCompared int `json:"groupsCompared"`
	// BytesScrubbed of about Bytes have been read on all nodes.
	Bytes         int64             `json:"bytes"`
	BytesScrubbed int64             `json:"bytesScrubbed"`
	Findings      []finding.Finding `json:"findings,omitempty"`
	// The scrubs that are past their files have checked the counts of PeersCounted of their Peers. Both are 0
	// once those scrubs have ended.
	Peers        int `json:"peers,omitempty"`
	PeersCounted int `json:"peersCounted,omitempty"`
	// Unchecked names each node or group that could not be checked, and why.
	Unchecked []string `json:"unchecked,omitempty"`
}

// verifier is the state of one call of Verify.
type verifier struct {
	*Checker
	// tables is nil for all.
	tables map[string]bool
	began  time.Time
	keep   cluster.NodeID
	// id lets nodes resume the scrubs of this call. called is when it began, by the local clock.
	id     uint64
	called time.Time
	// resumed says that began is the time of an earlier call of the same run.
	resumed bool

	progress sync.Mutex
	nodes    []*nodeCheck
	groups   map[cluster.GroupID]*groupCheck
	found    []finding.Finding
	// suspended is why the checks have ended early.
	suspended string
}

type nodeCheck struct {
	id cluster.NodeID
	// earlier is the node's findings at the start, if it answered then.
	earlier             []finding.Finding
	answered            bool
	read, total         int64
	peers, peersCounted int
	scrubbed            bool
	why                 string
}

type groupCheck struct {
	compared, hashed, refused bool
	why                       string
}

// VerifyOptions changes what Verify does.
type VerifyOptions struct {
	// Keep is a node whose copy wins the comparisons that have no other winner. No other copy then wins any.
	Keep cluster.NodeID
	// Run, unless it is 0, makes the call skip what earlier calls with the same Run have checked.
	Run uint64
}

// Verify scrubs the nodes and compares the groups of the given tables, or all if there are none. It
// calls progress every second. If ctx ends, it returns the result so far and an error.
func (c *Checker) Verify(ctx context.Context, tableIDs []string, o VerifyOptions, progress func(Verification)) (Verification, error) {
	v, err := c.newVerifier(ctx, tableIDs)
	if err != nil {
		return Verification{}, err
	}
	if v.keep = o.Keep; o.Run != 0 {
		v.resume(o.Run)
		c.save()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		v.run(ctx)
	}()
	for !closed(done) {
		if progress != nil {
			progress(v.result(false))
		}
		loop.Wait(context.WithoutCancel(ctx), time.Second, done)
	}
	return v.result(true), context.Cause(ctx)
}

func (c *Checker) newVerifier(ctx context.Context, tableIDs []string) (*verifier, error) {
	refreshing, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_ = c.opts.Catalog.Refresh(refreshing) // without a quorum, the cached catalog still names the nodes
	s := c.opts.Catalog.State()
	if s.Groups[cluster.CatalogGroup] == nil {
		return nil, storage.Errorf(storage.Unavailable, "the catalog is not known yet")
	}
	v := &verifier{Checker: c, id: rand.Uint64() | 1, began: c.opts.Now(), called: time.Now(), groups: map[cluster.GroupID]*groupCheck{}}
	if len(tableIDs) > 0 {
		v.tables = map[string]bool{}
	}
	for _, id := range tableIDs {
		table := s.TableOf(id)
		if table == nil {
			return nil, storage.Errorf(storage.ResourceNotFound, "no table has the ID %s", id)
		}
		v.tables[id] = true
		for _, index := range table.IndexTables {
			v.tables[index.ID] = true
		}
	}
	holders := map[cluster.NodeID]bool{}
	for id, p := range s.Groups {
		if v.covers(p.TableID) {
			v.groups[id] = &groupCheck{}
			for _, peer := range p.Peers {
				holders[peer.Node] = true
			}
		}
	}
	for _, id := range s.NodeIDs() {
		if v.tables == nil || holders[id] {
			v.nodes = append(v.nodes, &nodeCheck{id: id})
		}
	}
	return v, nil
}

func (v *verifier) covers(tableID string) bool { return v.tables == nil || v.tables[tableID] }

func (v *verifier) update(f func()) {
	v.progress.Lock()
	defer v.progress.Unlock()
	f()
}

func (v *verifier) run(ctx context.Context) {
	each(v.nodes, func(n *nodeCheck) {
		resp, err := v.poll(ctx, n.id, 0, request{Op: opFindings})
		n.earlier, n.answered = resp.Findings, err == nil
	})
	// A node stops when it finds damage. Two of a group at once would cost it the quorum.
	for _, batch := range v.batches() {
		if v.suspend() {
			break
		}
		each(batch, func(n *nodeCheck) { v.scrubNode(ctx, n) })
	}
	for round := 1; !v.suspend() && !v.compareGroups(ctx) && round < verifyRounds; round++ {
		loop.Sleep(ctx, roundPause)
	}
	each(v.nodes, func(n *nodeCheck) {
		if _, err := v.gather(ctx, n); err != nil {
			v.update(func() { n.why = cmp.Or(n.why, "its findings could not be read: "+err.Error()) })
		}
	})
}

// batches divides the nodes so that those in a batch share no group.
func (v *verifier) batches() (batches [][]*nodeCheck) {
	shared := map[[2]cluster.NodeID]bool{}
	for _, p := range v.opts.Catalog.State().Groups {
		for _, a := range p.Peers {
			for _, b := range p.Peers {
				shared[[2]cluster.NodeID{a.Node, b.Node}] = true
			}
		}
	}
	for _, n := range v.nodes {
		i := slices.IndexFunc(batches, func(batch []*nodeCheck) bool {
			return !slices.ContainsFunc(batch, func(other *nodeCheck) bool { return shared[[2]cluster.NodeID{n.id, other.id}] })
		})
		if i < 0 {
			i, batches = len(batches), append(batches, nil)
		}
		batches[i] = append(batches[i], n)
	}
	return batches
}

// suspend reports whether a damaged node has yet to be repaired, and then marks the rest as unchecked.
func (v *verifier) suspend() bool {
	v.progress.Lock()
	defer v.progress.Unlock()
	findings := slices.Clone(v.found)
	for _, n := range v.nodes {
		findings = append(findings, n.earlier...)
	}
	i := slices.IndexFunc(findings, func(f finding.Finding) bool {
		lasting := f.Confined && f.State == finding.Blocked // it must not keep other tables unchecked
		return f.Kind == finding.DamagedFile && f.State != finding.Repaired && !lasting
	})
	if i >= 0 {
		v.suspended = fmt.Sprintf("the remaining nodes and groups: verify again once node %s is repaired", findings[i].Node)
	}
	return i >= 0
}

// scrubNode has a node scrubbed. A node that finds damage restarts, and may not get to report it before.
func (v *verifier) scrubNode(ctx context.Context, n *nodeCheck) {
	for attempt := 1; ; attempt++ {
		out, err := v.await(ctx, n.id, 0, request{Op: opScrub, Verifier: v.id}, func(resp response) {
			v.update(func() {
				n.read, n.total, n.peers, n.peersCounted = resp.Read, resp.Total, resp.Peers, resp.PeersCounted
			})
		})
		if err != nil {
			out.Incomplete = err.Error()
		}
		v.update(func() {
			v.merge(out.Findings)
			n.peers, n.peersCounted = 0, 0
			n.scrubbed, n.why = out.Incomplete == "", out.Incomplete
		})
		if n.scrubbed || len(out.Findings) > 0 || !n.answered {
			return
		}
		damaged, err := v.gather(ctx, n)
		timeout := restartTimeout + time.Duration(n.total/startBytesPerSecond)*time.Second
		for deadline := time.Now().Add(timeout); err != nil && ctx.Err() == nil && time.Now().Before(deadline); {
			loop.Sleep(ctx, pollFor)
			damaged, err = v.gather(ctx, n)
		}
		if damaged {
			v.update(func() { n.why = "the scrub stopped at a damaged file" })
		}
		if damaged || err != nil || attempt == scrubAttempts {
			return
		}
		loop.Sleep(ctx, roundPause)
	}
}

// gather adds a node's findings that are new or not repaired, and reports whether one is a damaged file.
func (v *verifier) gather(ctx context.Context, n *nodeCheck) (damaged bool, err error) {
	resp, err := v.poll(ctx, n.id, 0, request{Op: opFindings})
	findings := slices.DeleteFunc(resp.Findings, func(f finding.Finding) bool {
		old := slices.ContainsFunc(n.earlier, func(e finding.Finding) bool { return sameSubject(e, f) && e.Time.Equal(f.Time) })
		old = old || !n.answered && f.Time.Before(v.began)
		damaged = damaged || f.Kind == finding.DamagedFile && (!old || f.State != finding.Repaired)
		if v.resumed && !f.Time.Before(v.began) {
			old = false // the interrupted call may not have reported it
		}
		return old && f.State == finding.Repaired || f.Kind != finding.DamagedFile && !v.covers(f.TableID)
	})
	v.update(func() { v.merge(findings) })
	return damaged, err
}

func sameSubject(a, b finding.Finding) bool {
	// A count mismatch becomes a divergent peer once there is a better copy.
	aboutPeer := func(k finding.Kind) bool { return k == finding.CountMismatch || k == finding.DivergentPeer }
	return (a.Kind == b.Kind || aboutPeer(a.Kind) && aboutPeer(b.Kind)) && a.Node == b.Node && a.Group == b.Group
}

// merge adds findings in place of earlier reports about the same subjects.
func (v *verifier) merge(findings []finding.Finding) {
	v.found = append(slices.DeleteFunc(v.found, func(old finding.Finding) bool {
		return slices.ContainsFunc(findings, func(f finding.Finding) bool { return sameSubject(old, f) })
	}), findings...)
}

// compareGroups tries each remaining group once, and reports whether none is left.
func (v *verifier) compareGroups(ctx context.Context) (finished bool) {
	remaining := v.remaining()
	work := make(chan *catalog.Partition, len(remaining))
	for _, p := range remaining {
		work <- p
	}
	close(work)
	// Each leader runs one comparison at a time, so more workers than nodes would only wait.
	each(v.nodes, func(*nodeCheck) {
		for p := range work {
			if ctx.Err() != nil {
				return
			}
			check := v.groups[p.Group]
			out := v.compareAtLeader(ctx, p, request{AllVoters: check.hashed, Keep: v.keep, Age: ageOf(v.called)})
			if out.Incomplete == "" && out.Retired && !p.Retired() {
				out.Incomplete = "it is splitting"
			}
			if out.Incomplete == "" && len(out.Findings) == 0 {
				v.rememberComparison(p.Group)
			}
			v.update(func() {
				v.merge(out.Findings)
				check.refused = out.Refused
				check.compared, check.hashed, check.why = out.Incomplete == "", check.hashed || out.Hashed, out.Incomplete
			})
		}
	})
	return ctx.Err() != nil || len(v.remaining()) == 0
}

// remaining lists the groups that have not been compared. It replaces those that have split by their
// children, and forgets those that were deleted.
func (v *verifier) remaining() (groups []*catalog.Partition) {
	s := v.opts.Catalog.State()
	v.progress.Lock()
	defer v.progress.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		p := s.Groups[id]
		if parent := v.groups[p.Parent]; v.groups[id] == nil && parent != nil && !parent.compared {
			v.groups[id] = &groupCheck{}
		}
		if check := v.groups[id]; check != nil && !check.compared && !check.refused {
			groups = append(groups, p)
		}
	}
	if s.Revision > 0 {
		maps.DeleteFunc(v.groups, func(id cluster.GroupID, check *groupCheck) bool { return s.Groups[id] == nil && !check.compared })
	}
	return groups
}

// result sums up the progress. Only the final result lists what is unchecked.
func (v *verifier) result(final bool) Verification {
	v.progress.Lock()
	defer v.progress.Unlock()
	r := Verification{Nodes: len(v.nodes), Groups: len(v.groups), Findings: slices.Clone(v.found)}
	slices.SortStableFunc(r.Findings, func(a, b finding.Finding) int { return a.Time.Compare(b.Time) })
	for _, n := range v.nodes {
		r.Bytes, r.BytesScrubbed = r.Bytes+n.total, r.BytesScrubbed+n.read
		r.Peers, r.PeersCounted = r.Peers+n.peers, r.PeersCounted+n.peersCounted
		if n.scrubbed {
			r.NodesScrubbed++
		}
		if final && n.why != "" {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("node %s: %s", n.id, n.why))
		}
	}
	if final && v.suspended != "" {
		r.Unchecked, final = append(r.Unchecked, v.suspended), false
	}
	unchecked := 0
	for _, id := range slices.Sorted(maps.Keys(v.groups)) {
		if check := v.groups[id]; check.compared {
			r.GroupsCompared++
		} else if unchecked++; final && unchecked <= maxUnchecked {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("group %s: %s", id, cmp.Or(check.why, "it was not reached")))
		}
	}
	if final && unchecked > maxUnchecked {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("%d more groups", unchecked-maxUnchecked))
	}
	return r
}
