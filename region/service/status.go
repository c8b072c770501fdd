package service

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Section is a part of /status. Every node reports its share, and the node that was asked merges them.
type Section struct {
	key    string
	report func() any // nil for a local section
	merge  func(map[cluster.NodeID]Report) any
}

// Report is what one node reports, by the keys of the sections.
type Report map[string]json.RawMessage

// NewSection returns a section. The key and the JSON form of R are a wire format between releases.
// merge gets no entry for a node that is unreachable or lacks the feature. /status is public, so the
// result must hold no item data and no secrets.
func NewSection[R, S any](key string, report func() R, merge func(map[cluster.NodeID]R) S) Section {
	return Section{key, func() any { return report() }, func(reports map[cluster.NodeID]Report) any {
		decoded := map[cluster.NodeID]R{}
		for id, r := range reports {
			var share R
			if json.Unmarshal(r[key], &share) == nil {
				decoded[id] = share
			}
		}
		return merge(decoded)
	}}
}

// NewLocalSection returns a section that shows only what the node that was asked knows. Nodes do not
// send it to each other. It is public, like any other section.
func NewLocalSection[S any](key string, status func() S) Section {
	return Section{key: key, merge: func(map[cluster.NodeID]Report) any { return status() }}
}

func (r *Registry) sections() []Section {
	all := []Section{NewSection("destinations", r.destinations, worstDestinations)}
	for _, s := range r.services {
		if s.Status.key != "" {
			all = append(all, s.Status)
		}
	}
	return all
}

// Report returns this node's share of each section, beside the fields of core, as older nodes expect it.
// It leaves out the parts that the error names.
func (r *Registry) Report(core any) (Report, error) {
	all := Report{}
	encoded, err := json.Marshal(core)
	err = errors.Join(err, json.Unmarshal(encoded, &all))
	for _, s := range r.sections() {
		if s.report == nil {
			continue
		}
		if share, failed := json.Marshal(s.report()); failed != nil || all[s.key] != nil {
			err = errors.Join(err, fmt.Errorf("section %q: %w", s.key, cmp.Or(failed, errors.New("the key is reserved"))))
		} else {
			all[s.key] = share
		}
	}
	return all, err
}

// Status merges the reports of the nodes into the sections, by key.
func (r *Registry) Status(reports map[cluster.NodeID]Report) map[string]any {
	all := map[string]any{}
	for _, s := range r.sections() {
		all[s.key] = s.merge(reports)
	}
	return all
}

// Problems returns what the services find wrong on this node.
func (r *Registry) Problems() []problem.Problem {
	var l problem.List
	for _, s := range r.services {
		if s.Problems != nil {
			s.Problems(&l)
		}
	}
	return l.Problems()
}

func (r *Registry) destinations() (all []status.Destination) {
	for _, s := range r.services {
		if s.Destinations != nil {
			all = append(all, s.Destinations()...)
		}
	}
	return all
}

func worstDestinations(reports map[cluster.NodeID][]status.Destination) []status.Destination {
	worst := map[[3]string]status.Destination{}
	for _, share := range reports {
		for _, d := range share {
			key := [3]string{d.Kind, d.Name, d.Table}
			d.Lag, d.Failing = max(d.Lag, worst[key].Lag), d.Failing || worst[key].Failing
			d.Loading, d.Progress = d.Loading || worst[key].Loading, max(d.Progress, worst[key].Progress) // one node knows it
			worst[key] = d
		}
	}
	return slices.SortedFunc(maps.Values(worst), func(a, b status.Destination) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Table, b.Table), cmp.Compare(a.Name, b.Name))
	})
}
