package problem

import (
	"cmp"
	"context"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// Scrape is what a node knows when it is scraped.
type Scrape struct {
	Region string
	// Own is the problems that follow from this node's report alone.
	Own []Problem
	// ClusterWide is those that follow from the reports of all nodes of Clusters, whose catalogs this node leads.
	ClusterWide []Problem
	Clusters    []string
}

type series struct {
	code    *Code
	subject Subject
	table   string
}

// Observe declares the gauge.
func Observe(meters metric.MeterProvider, read func(context.Context) Scrape) *metrics.Set {
	m := metrics.NewSet(meters, "problems")
	gauge := m.IntGauge("roundtable.problems", "{problem}", "Problems that this node finds, by code. Only the labels that apply are set. Each code that the node checks also has a series without a subject, which is normally 0.")
	return m.OnScrape(func(ctx context.Context, o metric.Observer) {
		for s, count := range read(ctx).counts() {
			o.ObserveInt64(gauge, count, labels(s))
		}
	})
}

// counts includes effects, because they have alerts of their own.
func (s Scrape) counts() map[series]int64 {
	counts := map[series]int64{}
	problems := map[scope][]Problem{local: flatten(s.Own), clusterWide: flatten(s.ClusterWide)}
	for _, c := range codes {
		if c.scope == local || slices.Contains(s.Clusters, s.Region) {
			counts[series{code: c}] = 0
		}
		seriesByKind := map[string]int{}
		for _, p := range problems[c.scope] {
			if p.Code != c.name || c.scope == clusterWide && !slices.Contains(s.Clusters, cmp.Or(p.Subject.Cluster, s.Region)) {
				continue
			}
			// The scrape target names the node. RoundtableProblem drops the target's labels, so its codes keep theirs.
			if c.scope == local && c != LinkDown && c != StatusIncomplete {
				p.Subject.Node = ""
			}
			if len(p.Tables) == 0 {
				p.Tables = []string{""}
			}
			for _, table := range p.Tables {
				key := series{c, p.Subject, table}
				if kind := p.Subject.Kind; counts[key] == 0 {
					if seriesByKind[kind]++; seriesByKind[kind] > maxPerCode {
						key = series{code: c, subject: Subject{Kind: kind}}
					}
				}
				counts[key]++
			}
		}
	}
	return counts
}

func flatten(problems []Problem) (all []Problem) {
	for _, p := range problems {
		all = append(append(all, p), p.Effects...)
	}
	return all
}

func labels(s series) metric.MeasurementOption {
	return metric.WithAttributes(slices.DeleteFunc([]attribute.KeyValue{
		attribute.String("code", s.code.name), attribute.String("severity", s.code.severity),
		attribute.String("node_id", string(s.subject.Node)), attribute.String("remote_node", string(s.subject.RemoteNode)),
		attribute.String("remote_region", s.subject.RemoteRegion), attribute.String("cluster_name", s.subject.Cluster),
		attribute.String("table", s.table), attribute.String("index", s.subject.Index),
		attribute.String("integration", s.subject.Integration), attribute.String("mapping", s.subject.Mapping),
		attribute.String("check", s.subject.Check), attribute.String("resource", s.subject.Resource), attribute.String("kind", s.subject.Kind),
	}, func(label attribute.KeyValue) bool { return label.Value.AsString() == "" })...)
}
