package ann

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine"
)

func envInt(b *testing.B, name string, fallback int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(fallback)))
	check(b, err)
	return n
}

// readFvecs reads up to limit vectors, each an int32 length and so many float32.
func readFvecs(b *testing.B, path string, limit int) (vectors [][]float32) {
	file, err := os.Open(path)
	check(b, err)
	defer file.Close()
	in := bufio.NewReader(file)
	for len(vectors) < limit {
		var dimensions int32
		err := binary.Read(in, binary.LittleEndian, &dimensions)
		if errors.Is(err, io.EOF) {
			break
		}
		check(b, err)
		v := make([]float32, dimensions)
		check(b, binary.Read(in, binary.LittleEndian, v))
		vectors = append(vectors, v)
	}
	return vectors
}

func benchmarkData(b *testing.B) (base, queries [][]float32) {
	size, queryCount := envInt(b, "ANN_SIZE", 100_000), envInt(b, "ANN_QUERIES", 200)
	if path := os.Getenv("ANN_FVECS"); path != "" {
		all := readFvecs(b, path, size+queryCount)
		if queryPath := os.Getenv("ANN_QUERY_FVECS"); queryPath != "" {
			return all[:min(size, len(all))], readFvecs(b, queryPath, queryCount)
		}
		return all[:len(all)-queryCount], all[len(all)-queryCount:]
	}
	r := rand.New(rand.NewPCG(1, 1))
	next := embeddings(r, envInt(b, "ANN_DIMENSIONS", 384), 300)
	if os.Getenv("ANN_METRIC") == "dot" {
		next = scaled(next, func() float64 { return math.Exp(r.NormFloat64() / 2) })
	}
	return generate(size, next), generate(queryCount, next)
}

// BenchmarkIndex builds an index on disk and searches it for 10 neighbors. Candidates are verified
// against vectors in memory. docs/design/vector-search.md lists the environment variables.
func BenchmarkIndex(b *testing.B) {
	base, queries := benchmarkData(b)
	config := Config{Dimensions: len(base[0]), Filters: 1}
	for metric, name := range metricNames {
		if name == os.Getenv("ANN_METRIC") {
			config.Metric = metric
		}
	}
	e := openEngine(b, engine.Options{Dir: b.TempDir(), MemoryBudget: 512 << 20})
	f := newFixtureIn(b, e, config, int64(envInt(b, "ANN_CACHE_MB", 1024))<<20)
	start := time.Now()
	f.fill(base)
	inserted := time.Since(start)
	f.maintain()
	check(b, e.Checkpoint())
	built := time.Since(start)

	for _, c := range []struct {
		name  string
		match func([]uint64) uint64
	}{{"all", nil}, {"filter=1%", labeled(7)}} {
		b.Run(c.name, func(b *testing.B) {
			q := Query{K: 10, Match: c.match}
			mean := f.measure(q, queries)
			for _, q.Vector = range slices.Repeat(queries, 2) { // Lists get their sketches after a few scans.
				f.search(q)
			}
			for i := 0; b.Loop(); i++ {
				q.Vector = queries[i%len(queries)]
				f.search(q)
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "queries/s")
			b.ReportMetric(mean.recall, "recall@10")
			b.ReportMetric(mean.vectors, "vectors/op")
			b.ReportMetric(mean.visits, "visits/op")
			b.ReportMetric(inserted.Seconds()*1e6/float64(len(base)), "µs/insert")
			b.ReportMetric(built.Seconds(), "build-s")
			b.ReportMetric(float64(f.cache.Bytes())/(1<<20), "cache-MiB")
			b.ReportMetric(float64(f.Stats().StoredBytes)/(1<<20), "stored-MiB")
			b.ReportMetric(float64(f.Stats().Lists), "lists")
		})
	}
}
