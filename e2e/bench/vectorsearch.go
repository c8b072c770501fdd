package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// vector-search: on real embeddings, SearchVectors finds 95% of the ten nearest items, and answers at least
// half as many queries per core as pgvector's HNSW index does at that recall.

const (
	vectorItems   = 100_000
	vectorClients = 8
	targetRecall  = 95
)

func durationOfVectorSearch(l *lab) time.Duration { return l.scaled(2*time.Minute) + l.durationOf(2) }

// memoryMB is the default of --memory-mb, or more in proportion to the items, so that the index fits its cache.
func (d *vectorData) memoryMB() int { return 1024 * max(d.items, vectorItems) / vectorItems }

// vectorResult is what was measured of one system. A missing peer has no values.
type vectorResult struct {
	buildSeconds, buildCPU, diskMB, indexMB, recall, residentMB []float64
	searches                                                    series
}

// vectorRun is one node with the items of data.
type vectorRun struct {
	endpoints
	data *vectorData
	// filters are the index's inline filters.
	filters []vectorAttribute
	// requests has a SearchVectors request for each query, so that clients only sign and send.
	requests [][]byte
	result   vectorResult
}

func measureVectorSearch(ctx context.Context, l *lab) error {
	data, err := l.vectorData(ctx)
	if err != nil {
		return err
	}
	// Larger runs judge recall by fewer queries, so that brute force takes no longer.
	judged := *data
	judged.queries = data.queries[:min(len(data.queries), max(100, len(data.queries)*vectorItems/data.items))]
	l.progress.say("find the exact answers to %d queries", len(judged.queries))
	truth, err := judged.groundTruth(ctx)
	if err != nil {
		return err
	}
	r, err := l.startVectorRun(ctx, data, data.labels())
	if err != nil {
		return err
	}
	for query := range data.queries {
		r.requests = append(r.requests, r.request(query, false))
	}
	if r.result.recall, err = r.recall(ctx, truth.all, false); err != nil {
		return err
	}
	pg, err := l.startPGVectorRun(ctx, data)
	if err == nil && pg.missing == nil {
		l.progress.say("pgvector: find the smallest ef_search that reaches the recall")
		err = pg.tune(ctx, truth.all)
	}
	if err != nil {
		return err
	}
	all := []measurement{l.one(r.name, vectorClients, processorOf(r.processes), r.searcher)}
	if pg.missing == nil {
		all = append(all, l.one("pgvector", vectorClients, processorOf(pg.Processes()), pg.searcher))
	}
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	r.result.searches, pg.result.searches = taken[r.name], taken["pgvector"]
	if err := l.reportVectorSearch(r, pg); err != nil {
		return err
	}
	return r.measureFilterAndChurn(ctx, l, truth)
}

func (l *lab) reportVectorSearch(r *vectorRun, pg *pgvectorRun) error {
	memory, err := mostMemory(r.processes)
	if err != nil {
		return err
	}
	ours, theirs := &r.result, &pg.result
	ours.residentMB = megabytes(memory.Resident)
	if pg.missing == nil {
		m, err := mostMemory(pg.Processes())
		if err != nil {
			return err
		}
		theirs.residentMB = megabytes(m.Resident)
	}
	beside := func(name, unit string, ours, theirs []float64) {
		l.tell(judge.Beside(l.goal, name, unit, ours, pg.name, theirs, judge.Target{}))
	}
	l.tell(l.noteScale(judge.Alone(l.goal, fmt.Sprintf("recall@10, %d vectors", r.data.items), "%", ours.recall, judge.AtLeast(targetRecall))))
	beside("recall@10", "%", ours.recall, theirs.recall)
	l.beside("queries per second per core", "op/s", ours.searches, pg.name, theirs.searches, pg.missing, perCore, judge.AtLeast(0.5))
	beside(fmt.Sprintf("p99, %d clients", vectorClients), "ms", ours.searches.p99(), theirs.searches.p99())
	beside("index build: elapsed", "s", ours.buildSeconds, theirs.buildSeconds)
	beside("index build: CPU", "s", ours.buildCPU, theirs.buildCPU)
	beside("disk: table and index", "MB", ours.diskMB, theirs.diskMB)
	beside("disk: index", "MB", ours.indexMB, theirs.indexMB)
	beside("memory after the searches: resident", "MB", ours.residentMB, theirs.residentMB)
	l.tell(judge.Beside(l.goal, "memory after the searches: anonymous", "MB", megabytes(memory.Anonymous),
		"--memory-mb", megabytes(int64(r.data.memoryMB())<<20), judge.AtMost(1)))
	return nil
}

func perCore(s series) []float64 {
	return s.of(func(x load.Sample) float64 { return 1e6 / x.ServerCPU })
}

func megabytes(n int64) []float64 { return []float64{float64(n) / megabyte} }

// startVectorRun loads a table, and then adds the index to it.
func (l *lab) startVectorRun(ctx context.Context, data *vectorData, filters ...vectorAttribute) (*vectorRun, error) {
	e, err := l.start(ctx, setup{nodes: 1, arguments: []string{"--memory-mb", strconv.Itoa(data.memoryMB())}})
	if err != nil {
		return nil, err
	}
	r := &vectorRun{endpoints: e, data: data, filters: filters}
	if err := r.fill(ctx, l, data.items, func(id int) string { return r.item(id, data.vector(id)) }); err != nil {
		return nil, err
	}
	if err := r.awaitIdle(ctx); err != nil {
		return nil, err
	}
	l.progress.say("Roundtable: build the index")
	begin, cpu := time.Now(), bench.CPU(r.processes...)
	if err := r.addIndex(ctx); err != nil {
		return nil, err
	}
	r.result.buildSeconds = []float64{time.Since(begin).Seconds()}
	// Maintenance and compactions continue once the index is active. They count towards the build.
	if err := r.awaitIdle(ctx); err != nil {
		return nil, err
	}
	r.result.buildCPU = []float64{(bench.CPU(r.processes...) - cpu).Seconds()}
	index, err := r.nodes.Nodes[0].Metric(ctx, "roundtable_vector_index_stored_bytes")
	if err != nil {
		return nil, err
	}
	disk, err := storeBytes(r.nodes.Nodes[0])
	r.result.diskMB, r.result.indexMB = megabytes(disk), megabytes(int64(index))
	return r, err
}

// storeBytes is the disk space of a node's SSTables, which hold its items and indexes once they are flushed.
func storeBytes(n *server.Node) (total int64, err error) {
	err = filepath.WalkDir(n.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".sst" {
			return err
		}
		// A compaction may have removed the file, or still be writing it sparsely.
		if info, err := entry.Info(); err == nil {
			total += 512 * info.Sys().(*syscall.Stat_t).Blocks
		}
		return nil
	})
	return total, err
}

// addIndex returns once the index is active.
func (r *vectorRun) addIndex(ctx context.Context) error {
	var definitions []types.AttributeDefinition
	var filters []types.SearchSchemaElement
	for _, a := range r.filters {
		definitions = append(definitions, types.AttributeDefinition{AttributeName: &a.name, AttributeType: types.ScalarAttributeTypeN})
		filters = append(filters, types.SearchSchemaElement{AttributeName: &a.name, SearchSchemaElementType: "INLINE_FILTER"})
	}
	c := r.client(0)
	_, err := c.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName:            aws.String(table),
		AttributeDefinitions: definitions,
		VectorIndexUpdates: []types.VectorIndexUpdate{{Create: &types.CreateVectorIndexAction{
			IndexName:        aws.String("nearest"),
			VectorAttribute:  &types.VectorAttributeDefinition{AttributeName: aws.String("embedding")},
			Dimensions:       aws.Int64(vectorDimensions),
			DistanceFunction: "COSINE",
			Projection:       &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
			SearchSchema:     filters,
		}}},
	})
	if err != nil {
		return err
	}
	return loop.Poll(ctx, 250*time.Millisecond, func() (bool, error) {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		return err == nil && len(out.Table.VectorIndexes) == 1 && out.Table.VectorIndexes[0].IndexStatus == types.IndexStatusActive, err
	})
}

// awaitIdle waits for a second in which the node uses less than a tenth of a core.
func (r *vectorRun) awaitIdle(ctx context.Context) error {
	err := poll(ctx, func() (bool, error) {
		before := bench.CPU(r.processes...)
		loop.Sleep(ctx, time.Second)
		return bench.CPU(r.processes...)-before < time.Second/10, nil
	})
	if err != nil {
		return fmt.Errorf("wait for the node's background work: %w", err)
	}
	return nil
}

func appendVector(b []byte, v []float32) []byte {
	b = append(b, '[')
	for _, x := range v {
		b = append(strconv.AppendFloat(append(b, `{"N":"`...), float64(x), 'g', -1, 32), `"},`...)
	}
	b[len(b)-1] = ']'
	return b
}

func (r *vectorRun) item(id int, v []float32) string {
	b := fmt.Appendf(make([]byte, 0, 24*len(v)), `{"pk":{"S":"%d"},`, id)
	for _, a := range r.filters {
		b = fmt.Appendf(b, `%q:{"N":"%d"},`, a.name, a.values[id])
	}
	return string(append(appendVector(append(b, `"embedding":{"L":`...), v), "}}"...))
}

func (r *vectorRun) request(query int, filtered bool) []byte {
	if !filtered {
		return r.requestWith(query, "")
	}
	return r.requestWith(query, fmt.Sprintf(`"SearchConditionExpression":"#l = :l","ExpressionAttributeNames":{"#l":"label"},`+
		`"ExpressionAttributeValues":{":l":{"N":"%d"}},`, query%vectorLabels))
}

// requestWith takes further members, each followed by a comma.
func (r *vectorRun) requestWith(query int, members string) []byte {
	b := fmt.Appendf(nil, `{"TableName":%q,"IndexName":"nearest","TopK":%d,%s`, table, vectorTopK, members)
	return append(appendVector(append(b, `"SearchVector":`...), r.data.queries[query]), '}')
}

// searcher makes a client that sends random queries.
func (r *vectorRun) searcher(n int) (load.Client, error) {
	return r.callers(func(c *caller) (string, func([]byte) error) {
		c.body.Write(r.requests[c.random.IntN(len(r.requests))])
		return "SearchVectors", func(answer []byte) error { return wantTopK(bytes.Count(answer, []byte(`"Score"`))) }
	})(n)
}

func wantTopK(results int) error {
	if results != vectorTopK {
		return fmt.Errorf("a search for %d items returned %d", vectorTopK, results)
	}
	return nil
}

func (r *vectorRun) recall(ctx context.Context, truth []neighbors, filtered bool) ([]float64, error) {
	c, err := r.wire(0)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	percent, err := recall(truth, func(query int) ([]int, error) { return searchVectors(ctx, c, r.request(query, filtered)) })
	return []float64{percent}, err
}

func searchVectors(ctx context.Context, c *wire.Client, request []byte) ([]int, error) {
	answer, err := c.Call(ctx, "SearchVectors", request)
	if err != nil {
		return nil, err
	}
	var out struct {
		SearchResults []struct {
			Item struct {
				PK struct {
					S int `json:",string"`
				}
			}
		}
	}
	err = json.Unmarshal(answer, &out)
	var ids []int
	for _, result := range out.SearchResults {
		ids = append(ids, result.Item.PK.S)
	}
	return ids, err
}

func (r *vectorRun) measureFilterAndChurn(ctx context.Context, l *lab, truth groundTruth) error {
	measure := func(name string, truth []neighbors, filtered bool) error {
		l.progress.say("Roundtable: search %s", name)
		cpu := bench.CPU(r.processes...)
		percent, err := r.recall(ctx, truth, filtered)
		if err != nil {
			return err
		}
		each := (bench.CPU(r.processes...) - cpu).Seconds() * 1000 / float64(len(truth))
		l.tell(judge.Alone(l.goal, "recall@10 "+name, "%", percent, judge.AtLeast(targetRecall)).
			With("%.2f ms of CPU per query, with one client", each))
		return nil
	}
	if err := measure("with a filter for 1% of the items", truth.filtered, true); err != nil {
		return err
	}
	if err := r.churn(ctx, l); err != nil {
		return err
	}
	return measure("after deleting 25% and replacing 25%", truth.churned, false)
}

// churn deletes the first item of each period, and gives its vector to the second.
func (r *vectorRun) churn(ctx context.Context, l *lab) error {
	err := r.fill(ctx, l, (r.data.items+churnPeriod-2)/churnPeriod, func(i int) string {
		return r.item(i*churnPeriod+1, r.data.vector(i*churnPeriod))
	})
	if err != nil {
		return err
	}
	var deletes []types.WriteRequest
	for id := 0; id < r.data.items; id += churnPeriod {
		key := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: strconv.Itoa(id)}}
		deletes = append(deletes, types.WriteRequest{DeleteRequest: &types.DeleteRequest{Key: key}})
	}
	c := r.client(0)
	for batch := range slices.Chunk(deletes, batchItems) {
		for len(batch) > 0 {
			out, err := c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{table: batch}})
			if err != nil {
				return err
			}
			batch = out.UnprocessedItems[table]
		}
	}
	return r.awaitIdle(ctx)
}
