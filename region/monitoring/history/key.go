package history

import (
	"cmp"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// metricID is an index into metrics. Rows of a later release may have unknown ones.
type metricID uint8

func (m metricID) known() bool { return int(m) < len(metrics) }

// idOf returns the ID of one of this package's metric names, which are unique across namespaces.
func idOf(name string) metricID {
	return metricID(slices.IndexFunc(metrics, func(m Metric) bool { return m.Name == name }))
}

// dimensionID is an index into dimensionNames. It is stored, so only append.
type dimensionID uint8

const (
	noDimension dimensionID = iota
	globalIndexDimension
	localIndexDimension
	operationDimension
	verbDimension
	streamDimension
	regionDimension
	sourceDimension
	limitDimension
	vectorIndexDimension
)

var dimensionNames = []string{
	"", GlobalSecondaryIndexName, LocalSecondaryIndexName, Operation, Verb, StreamLabel, ReceivingRegion, Source, Limit, VectorIndexName,
}

// qualifier is the dimensions of a series besides TableName, in order of their IDs.
type qualifier struct {
	names  [2]dimensionID
	values [2]string
}

// with adds a dimension. q must have room for it.
func (q qualifier) with(name dimensionID, value string) qualifier {
	i := 0
	if q.names[0] != noDimension {
		i = 1
	}
	q.names[i], q.values[i] = name, value
	return q
}

func (q *qualifier) equal(other *qualifier) bool {
	return q.names == other.names && q.values[0] == other.values[0] && q.values[1] == other.values[1]
}

// seriesKey is the compact form of a Series. The table's short name is empty for metrics of a whole account.
type seriesKey struct {
	table  string
	metric metricID
	qualifier
}

// keyOf returns false for a series that cannot exist.
func keyOf(s Series) (seriesKey, bool) {
	m, ok := Lookup(s.Namespace, s.Name)
	if !ok {
		return seriesKey{}, false
	}
	values := map[string]string{}
	for _, d := range s.Dimensions {
		values[d.Name] = d.Value
	}
	matches := func(names []string) bool {
		return len(names) == len(s.Dimensions) && !slices.ContainsFunc(names, func(name string) bool { return values[name] == "" })
	}
	if !slices.ContainsFunc(m.Dimensions, matches) {
		return seriesKey{}, false
	}
	k := seriesKey{table: cmp.Or(values[TableName], schema.QualifiedName(s.Member, "")), metric: idOf(s.Name)}
	for id, name := range dimensionNames {
		if value := values[name]; value != "" {
			k.qualifier = k.with(dimensionID(id), value)
		}
	}
	return k, true
}

// known is false for a series that only a later release can name.
func (k seriesKey) known() bool {
	return k.metric.known() && int(max(k.names[0], k.names[1])) < len(dimensionNames)
}

func (k seriesKey) series() Series {
	s := Series{Namespace: metrics[k.metric].Namespace, Name: metrics[k.metric].Name}
	if member, name := schema.SplitName(k.table); name == "" {
		s.Member = member
	} else {
		s.Dimensions = append(s.Dimensions, Dimension{TableName, k.table})
	}
	for i, name := range k.names {
		if name != noDimension {
			s.Dimensions = append(s.Dimensions, Dimension{dimensionNames[name], k.values[i]})
		}
	}
	return s
}

func (k seriesKey) compare(other seriesKey) int {
	return cmp.Or(cmp.Compare(k.table, other.table), cmp.Compare(k.metric, other.metric),
		slices.Compare(k.names[:], other.names[:]), slices.Compare(k.values[:], other.values[:]))
}

// appendName encodes k without its table. No encoding is a prefix of another.
func (k seriesKey) appendName(dst []byte) []byte {
	dst = append(dst, byte(k.metric))
	for i, name := range k.names {
		if name != noDimension {
			dst = codec.AppendBytes(append(dst, byte(name)), k.values[i])
		}
	}
	return append(dst, byte(noDimension))
}

func readName(r *codec.Reader, table string) seriesKey {
	k := seriesKey{table: table, metric: metricID(r.Byte())}
	for name := dimensionID(r.Byte()); name != noDimension; name = dimensionID(r.Byte()) {
		if k.names[1] != noDimension {
			r.Fail("too many dimensions")
		}
		k.qualifier = k.with(name, string(r.Bytes()))
	}
	return k
}

func (k seriesKey) encode() string { return string(k.appendName([]byte(tablePrefix(k.table)))) }

func decodeSeriesKey(key string) (seriesKey, error) {
	r := codec.Reader{Rest: []byte(key)}
	k := readName(&r, string(r.Bytes()))
	return k, r.End("metric series")
}

// Dimension returns the value of a dimension, or "".
func (s Series) Dimension(name string) string {
	for _, d := range s.Dimensions {
		if d.Name == name {
			return d.Value
		}
	}
	return ""
}
