package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// goal is one of the goals.
type goal struct {
	number int
	name   string
	title  string
	// takes is about how long it takes to measure.
	takes func(l *lab) time.Duration
	// measure measures it, and tells the lab its rows.
	measure func(ctx context.Context, l *lab) error
}

func goals() []goal {
	return []goal{
		{1, "puts", "durable puts beside etcd's", durationOfPuts, measurePuts},
		{2, "reads", "reads beside etcd's", durationOfReads, measureReads},
		{3, "dev", "roundtable dev beside dynalite", durationOfDev, measureDev},
		{5, "replication", "replication between regions", durationOfReplication, measureReplication},
		{7, "memory", "memory", durationOfMemory, measureMemory},
		{10, "indexes-streams", "indexes and streams", durationOfFollowed, measureFollowed},
		{11, "transactions", "transactions", durationOfTransactions, measureTransactions},
		{14, "strong-tables", "strong tables", durationOfStrong, measureStrong},
		{15, "backups", "backup, restore, export and import", durationOfBackups, measureBackups},
		{16, "pitr", "puts beside PITR and backups", durationOfPITR, measurePITR},
		{18, "index-queries", "index queries on many partitions", durationOfIndexQueries, measureIndexQueries},
		{19, "partition-puts", "puts on many partitions beside one", durationOfPartitionPuts, measurePartitionPuts},
		{21, "scale-out", "six capped nodes beside three", durationOfScaleOut, measureScaleOut},
		{22, "warehouse-lag", "the lag of a zero-ETL integration", durationOfWarehouseLag, measureWarehouseLag},
		{24, "trigger-latency", "the latency of a trigger", durationOfTriggerLatency, measureTriggerLatency},
		{34, "attribute-merge", "the cost of attribute-level merge", durationOfAttributeMerge, measureAttributeMerge},
		{35, "vector-search", "vector search beside pgvector", durationOfVectorSearch, measureVectorSearch},
		{37, "overload", "YCSB A at 3 and 1.5 times the capacity", durationOfOverload, measureOverload},
		{38, "isolation", "a light table beside an overloaded one, and beside Scans", durationOfIsolation, measureIsolation},
		{40, "disk-use", "disk use under overwrites, shrinking and deletions", durationOfDiskUse, measureDiskUse},
		{41, "large-table-load", "bytes written while loading a large table, beside an earlier release", durationOfLargeLoad, measureLargeLoad},
		{42, "large-table", "YCSB on a large table beside an earlier release and MongoDB", durationOfLargeTable, measureLargeTable},
		{43, "large-table-background", "p99 on a large table during background work", durationOfBackground, measureBackground},
		{44, "large-table-slow-disk", "uncached data on a slow disk, beside an earlier release", durationOfSlowDisk, measureSlowDisk},
		{45, "vector-filters", "vector search with range filters beside pgvector", durationOfVectorFilters, measureVectorFilters},
		{46, "tracing", "the cost of the slow-request log and of traces", durationOfTracing, measureTracing},
		{47, "strong-transactions", "transactions on strong tables", durationOfStrongTransactions, measureStrongTransactions},
		{49, "reference-reads", "one node of the reference deployment beside an unencrypted and a smaller one", referenceDuration(40 * time.Minute), measureReferenceReads},
		{53, "reference-operations", "start, verify, backup and node replacement in the reference deployment", referenceDuration(90 * time.Minute), measureReferenceOperations},
		{54, "bursts", "bursts, a failover, slow syncs and a distant quorum, none of which is overload", durationOfBursts, measureBursts},
		{56, "large-table-tail", "tail latency at half load and with PITR, beside an earlier release", durationOfTail, measureTail},
		{57, "reference-latency", "latency against rate in the reference deployment", durationOfReferenceLatency, measureReferenceLatency},
		{59, "kafka", "delivery to a Kafka broker that is 50 ms away, at half load", durationOfKafka, measureKafka},
		{60, "reference-workloads", "maximum rates and latency at half load in the reference deployment", durationOfReferenceWorkloads, measureReferenceWorkloads},
	}
}

// choose takes the goals that are asked for.
func choose(all []goal, s settings) ([]goal, error) {
	text := s.goals
	if text == "" && s.quick {
		text = "1,2,3"
	}
	if text == "" {
		return all, nil
	}
	var chosen []goal
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		n, err := strconv.Atoi(part)
		i := slices.IndexFunc(all, func(g goal) bool { return g.name == part || err == nil && g.number == n })
		if i < 0 {
			return nil, fmt.Errorf("unknown benchmark %q: use a name or number from %s", part, listGoals(all))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// checkCases validates -cases and -items before anything is measured.
func checkCases(chosen []goal, s settings) (err error) {
	if s.items < 0 {
		return fmt.Errorf("-items must not be negative: %d", s.items)
	}
	for _, g := range chosen {
		switch g.name {
		case "overload":
			_, err = chooseCases(s, overloadCases)
		case "bursts":
			_, err = chooseCases(s, burstCases)
		case "isolation":
			_, err = chooseCases(s, isolationCases)
		case "disk-use":
			_, err = chooseCases(s, diskPartitions)
		case "large-table":
			_, err = chooseCases(s, largeTableCases)
		case "large-table-background":
			_, err = chooseCases(s, backgroundCases)
		case "reference-operations":
			_, err = chooseCases(s, referenceOperations)
		case "reference-workloads":
			_, err = chooseCases(s, referenceWorkloadCases)
		case "large-table-tail":
			_, err = chooseCases(s, tailCases)
		case "large-table-slow-disk":
			_, err = chooseCases(s, slowDiskCases)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	return nil
}

// chooseCases returns the cases that -cases names, by their default format.
func chooseCases[T any](s settings, all []T) ([]T, error) {
	if s.cases == "" {
		return all, nil
	}
	var chosen []T
	for name := range strings.SplitSeq(s.cases, ",") {
		i := slices.IndexFunc(all, func(c T) bool { return fmt.Sprint(c) == strings.TrimSpace(name) })
		if i < 0 {
			return nil, fmt.Errorf("unknown case %q: use some of %v", name, all)
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// listGoals formats the names and numbers that -goals accepts.
func listGoals(all []goal) string {
	var names []string
	for _, g := range all {
		names = append(names, fmt.Sprintf("%s (%d)", g.name, g.number))
	}
	return strings.Join(names, ", ")
}

// eachCase measures the chosen cases, each with servers of its own. One that fails does not stop the others.
func (l *lab) eachCase(ctx context.Context, all []string, measure func(name string) error) error {
	cases, failures := chooseCases(l.settings, all)
	for _, name := range cases {
		if err := errors.Join(measure(name), l.cleanUp(), l.write()); err != nil && ctx.Err() == nil {
			l.progress.print("%s failed: %v", name, err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return failures
}
