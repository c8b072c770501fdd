package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

// triggerFlags adds the flags that create and update share. The returned function reads those that
// were set, so that an update changes nothing else.
func triggerFlags(cmd *cobra.Command, withDefaults bool) func() (trigger.Parameters, error) {
	f := cmd.Flags()
	number := func(name string, value int32, usage string) *int32 {
		if !withDefaults {
			value = 0
		}
		return f.Int32(name, value, usage)
	}
	var (
		name     = f.String("function", "", "name of the function to invoke")
		enabled  = f.Bool("enabled", withDefaults, "deliver records; --enabled=false pauses the trigger and keeps its position")
		size     = number("batch-size", 100, "maximum number of records per invocation, up to 10000")
		window   = secondsFlag(cmd, "batching-window", 0, "how long to wait for a full batch, up to 5m")
		parallel = number("parallelization-factor", 1, "concurrent invocations per shard, up to 10")
		retries  = number("max-retries", -1, "retries before a failed batch is discarded; -1 is unlimited")
		age      = secondsFlag(cmd, "max-record-age", -1, "age at which records are discarded, from 1m to 7d; 0 is unlimited")
		bisect   = f.Bool("bisect-on-error", false, "split a failed batch in two before retrying it")
		partial  = f.Bool("report-batch-item-failures", false, "let the function name the first record that failed")
		filters  = f.StringArray("filter", nil, "deliver only records that match this JSON pattern (repeatable); an empty value removes all filters")
		local    = f.Bool("local-writes-only", false, "on a global table, skip the writes that were made in other regions")
		failures = f.String("on-failure", "", "where to write discarded batches, as bucket or bucket/prefix; an empty value removes it")
	)
	ignoreVariable(cmd, "function")
	return func() (trigger.Parameters, error) {
		window, windowErr := window()
		age, ageErr := age()
		s := trigger.Parameters{
			FunctionName: ifSet(f, "function", name), Enabled: ifSet(f, "enabled", enabled), BatchSize: ifSet(f, "batch-size", size),
			MaximumBatchingWindowInSeconds: window,
			ParallelizationFactor:          ifSet(f, "parallelization-factor", parallel),
			MaximumRetryAttempts:           ifSet(f, "max-retries", retries),
			MaximumRecordAgeInSeconds:      age,
			BisectBatchOnFunctionError:     ifSet(f, "bisect-on-error", bisect),
			LocalWritesOnly:                ifSet(f, "local-writes-only", local),
			FilterCriteria:                 ifSet(f, "filter", filterCriteria(*filters)),
			DestinationConfig:              ifSet(f, "on-failure", failureDestination(*failures)),
		}
		if *partial {
			s.FunctionResponseTypes = []string{trigger.ReportBatchItemFailures}
		} else if f.Changed("report-batch-item-failures") {
			s.FunctionResponseTypes = []string{}
		}
		return s, errors.Join(windowErr, ageErr)
	}
}

// secondsFlag adds a duration that the Lambda API takes in seconds. The returned function gives
// nil if it is not set, and zero for a duration of 0.
func secondsFlag(cmd *cobra.Command, name string, zero int32, usage string) func() (*int32, error) {
	f := cmd.Flags()
	d := f.Duration(name, 0, usage)
	return func() (*int32, error) {
		seconds := int32(*d / time.Second)
		if time.Duration(seconds)*time.Second != *d {
			return nil, fmt.Errorf("invalid --%s %v: expected whole seconds within its range", name, *d)
		}
		if seconds == 0 {
			seconds = zero
		}
		return ifSet(f, name, &seconds), nil
	}
}

func ifSet[T any](f *pflag.FlagSet, name string, value *T) *T {
	if f.Changed(name) {
		return value
	}
	return nil
}

func filterCriteria(patterns []string) *trigger.FilterCriteria {
	criteria := new(trigger.FilterCriteria)
	for _, pattern := range patterns {
		if pattern != "" {
			criteria.Filters = append(criteria.Filters, trigger.Filter{Pattern: pattern})
		}
	}
	return criteria
}

func failureDestination(bucket string) *trigger.DestinationConfig {
	if bucket != "" && !strings.HasPrefix(bucket, "arn:") {
		bucket = "arn:aws:s3:::" + strings.TrimPrefix(bucket, "s3://")
	}
	return &trigger.DestinationConfig{OnFailure: &trigger.Destination{Destination: bucket}}
}
