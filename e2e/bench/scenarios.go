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
	// cases are the names that -cases accepts. A benchmark without any ignores that flag.
	cases []string
	// takes is about how long it takes to measure.
	takes func(l *lab) time.Duration
	// measure measures it, and tells the lab its rows.
	measure func(ctx context.Context, l *lab) error
}

// goals is the table of benchmarks. A number identifies a benchmark in the results, so it is never reused.
func goals() []goal {
	return []goal{
		// A small table, beside other systems.
		{1, "puts", "durable puts beside etcd's", nil, durationOfPuts, measurePuts},
		{2, "reads", "reads beside etcd's", nil, durationOfReads, measureReads},
		{3, "dev", "roundtable dev beside dynalite", nil, durationOfDev, measureDev},
		{7, "memory", "memory", nil, durationOfMemory, measureMemory},

		// Partitions and features.
		compared(19, "partition-puts", "puts on many partitions beside one", partitionPuts),
		compared(21, "scale-out", "six capped nodes beside three", scaleOut),
		compared(18, "index-queries", "index queries on many partitions", indexQueries),
		compared(10, "indexes-streams", "indexes and streams", indexesAndStreams),
		compared(11, "transactions", "transactions", transactionCosts),
		compared(16, "pitr", "puts beside PITR and backups", pitrCosts),
		{15, "backups", "backup, restore, export and import", nil, durationOfBackups, measureBackups},
		{46, "tracing", "the cost of the slow-request log and of traces", nil, durationOfTracing, measureTracing},
		{35, "vector-search", "vector search beside pgvector", nil, durationOfVectorSearch, measureVectorSearch},
		{45, "vector-filters", "vector search with range filters beside pgvector", nil, durationOfVectorFilters, measureVectorFilters},

		// Several regions.
		{5, "replication", "replication between regions", nil, durationOfReplication, measureReplication},
		{34, "attribute-merge", "the cost of attribute-level merge", nil, durationOfAttributeMerge, measureAttributeMerge},
		{14, "strong-tables", "strong tables", nil, durationOfStrong, measureStrong},
		{47, "strong-transactions", "transactions on strong tables", nil, durationOfStrongTransactions, measureStrongTransactions},

		// Delivery of changes.
		{24, "trigger-latency", "the latency of a trigger", nil, durationOfTriggerLatency, measureTriggerLatency},
		{59, "kafka", "delivery to a Kafka broker that is 50 ms away, at half load", nil, durationOfKafka, measureKafka},
		{22, "warehouse-lag", "the lag of a zero-ETL integration", nil, durationOfWarehouseLag, measureWarehouseLag},

		// Overload and resource limits.
		{37, "overload", "YCSB A at 3 and 1.5 times the capacity", caseNames(overloadCases), durationOfOverload, measureOverload},
		{38, "isolation", "a light table beside an overloaded one, and beside Scans", isolationCases, durationOfIsolation, measureIsolation},
		{64, "accounts", "100 accounts beside one, and an account beside one that exceeds its quota", nil, durationOfAccounts, measureAccounts},
		{54, "bursts", "bursts, a failover, slow syncs and a distant quorum, none of which is overload", burstCases, durationOfBursts, measureBursts},
		{40, "disk-use", "disk use under overwrites, shrinking and deletions", caseNames(diskPartitions), durationOfDiskUse, measureDiskUse},
		{61, "disk", "space, writes and traffic for realistic items, beside an earlier release and MongoDB", diskCases, durationOfDisk, measureDisk},
		{62, "disk-full", "overwrites and a node's replacement on disks that are 90% full", fullDiskCases, durationOfFullDisks, measureFullDisks},

		// Large tables.
		{41, "large-table-load", "bytes written while loading a large table, beside an earlier release", nil, durationOfLargeLoad, measureLargeLoad},
		{42, "large-table", "YCSB on a large table beside an earlier release and MongoDB", largeTableCases, durationOfLargeTable, measureLargeTable},
		{56, "large-table-tail", "tail latency at half load and with PITR, beside an earlier release", tailCases, durationOfTail, measureTail},
		{43, "large-table-background", "p99 on a large table during background work", backgroundCases, durationOfBackground, measureBackground},
		{44, "large-table-slow-disk", "uncached data on a slow disk, beside an earlier release", slowDiskCases, durationOfSlowDisk, measureSlowDisk},

		// The reference deployment.
		{60, "reference-workloads", "maximum rates and latency at half load in the reference deployment", referenceWorkloadCases, durationOfReferenceWorkloads, measureReferenceWorkloads},
		{63, "reference-release", "rates and latency of the reference deployment beside an earlier release", releaseCases, durationOfReferenceRelease, measureReferenceRelease},
		{57, "reference-latency", "latency against rate in the reference deployment", nil, durationOfReferenceLatency, measureReferenceLatency},
		{49, "reference-reads", "one node of the reference deployment beside an unencrypted and a smaller one", nil, referenceDuration(40 * time.Minute), measureReferenceReads},
		{53, "reference-operations", "start, verify, backup and node replacement in the reference deployment", referenceOperations, referenceDuration(90 * time.Minute), measureReferenceOperations},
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
func checkCases(chosen []goal, s settings) error {
	if s.items < 0 {
		return fmt.Errorf("-items must not be negative: %d", s.items)
	}
	for _, g := range chosen {
		if _, err := chooseCases(s, g.cases); err != nil && g.cases != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	return nil
}

// caseNames returns the names by which chooseCases finds cases.
func caseNames[T any](all []T) (names []string) {
	for _, c := range all {
		names = append(names, fmt.Sprint(c))
	}
	return names
}

// listCases formats the names that -cases accepts.
func listCases(all []goal) string {
	var lists []string
	for _, g := range all {
		if g.cases != nil {
			lists = append(lists, fmt.Sprintf("%s (%s)", g.name, strings.Join(g.cases, ", ")))
		}
	}
	return strings.Join(lists, ", ")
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
