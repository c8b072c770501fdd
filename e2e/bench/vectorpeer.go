package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// maxEFSearch is pgvector's limit.
const maxEFSearch = 1000

// pgvectorRun is the peer with the same items, or the reason why it is missing.
type pgvectorRun struct {
	*peer.PGVector
	name    string
	missing error
	queries [][]byte
	result  vectorResult
}

// startPGVectorRun loads the items with their attributes, and builds the index.
func (l *lab) startPGVectorRun(ctx context.Context, data *vectorData, attributes ...vectorAttribute) (*pgvectorRun, error) {
	pg := &pgvectorRun{name: "pgvector"}
	if l.settings.alone {
		pg.missing = errors.New("-alone leaves out pgvector")
		return pg, nil
	}
	var err error
	pg.PGVector, pg.missing, err = peerOf(l, pg.name, func(string) (*peer.PGVector, error) {
		bin, err := filepath.Abs(filepath.Join(vectorCache, "pgvector", "bin"))
		if err := errors.Join(err, setUpVectors(ctx, "pgvector")); err != nil {
			return nil, &peer.MissingError{Peer: pg.name, Err: err}
		}
		// The table and the index take about 4 KB per vector.
		return peer.StartPGVector(ctx, bin, max(1024, data.items/200), vectorClients)
	})
	if err != nil || pg.missing != nil {
		return pg, err
	}
	for _, q := range data.queries {
		pg.queries = append(pg.queries, peer.AppendPGVector(nil, q))
	}
	if err := pg.Load(ctx, data.items, data.vector); err != nil {
		return nil, err
	}
	for _, a := range attributes {
		if err := pg.AddColumn(ctx, a.name, a.values); err != nil {
			return nil, err
		}
	}
	l.progress.say("pgvector: build the index")
	begin, cpu := time.Now(), bench.CPU(pg.Processes()...)
	if err := pg.BuildIndex(ctx, vectorTopK); err != nil {
		return nil, err
	}
	pg.result.buildSeconds = []float64{time.Since(begin).Seconds()}
	pg.result.buildCPU = []float64{(bench.CPU(pg.Processes()...) - cpu).Seconds()}
	totalBytes, indexBytes, err := pg.Sizes(ctx)
	if err != nil {
		return nil, err
	}
	pg.result.diskMB, pg.result.indexMB = megabytes(totalBytes), megabytes(indexBytes)
	return pg, nil
}

// tune sets the smallest ef_search that reaches the target recall, or else the largest that there is.
func (pg *pgvectorRun) tune(ctx context.Context, truth []neighbors) error {
	return smallestEFSearch(func(ef int) (bool, error) {
		if err := pg.SetEFSearch(ctx, ef); err != nil {
			return false, err
		}
		percent, err := recall(truth, func(query int) ([]int, error) { return pg.Search(ctx, 0, pg.queries[query]) })
		pg.name, pg.result.recall = fmt.Sprint("pgvector, ef_search ", ef), []float64{percent}
		return percent >= targetRecall, err
	})
}

// smallestEFSearch calls try last with the smallest value that is enough, or else with the largest.
func smallestEFSearch(try func(ef int) (enough bool, _ error)) error {
	// Large values are slow to try, so double before bisecting.
	low, high := vectorTopK, maxEFSearch
	for low < high {
		ef := min(2*low, (low+high)/2)
		enough, err := try(ef)
		if err != nil {
			return err
		}
		if enough {
			high = ef
		} else {
			low = ef + 1
		}
	}
	_, err := try(high)
	return err
}

func (pg *pgvectorRun) searcher(n int) (load.Client, error) {
	return load.Func(func(ctx context.Context) error {
		ids, err := pg.Search(ctx, n, pg.queries[rand.IntN(len(pg.queries))])
		if err != nil {
			return err
		}
		return wantTopK(len(ids))
	}), nil
}
