package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// minPartitionBytes holds two items of the maximum size.
const minPartitionBytes = 1_000_000

// sizePattern is stricter than humanize.ParseBytes, which reads "1,5GB" as 15 GB and "10Gb" as bytes.
const sizePattern = `^[0-9]+([.][0-9]+)? ?([kKMGT]i?B?|B)?$`

var validSize = regexp.MustCompile(sizePattern)

func parseSize(text string) (int64, error) {
	size, err := humanize.ParseBytes(text)
	if err != nil || !validSize.MatchString(text) || size > math.MaxInt64 {
		return 0, errors.New("use a number of bytes, or a size such as 500MB or 20GiB")
	}
	return int64(size), nil
}

// splitSettings has the flags of automatic splits.
type splitSettings struct {
	partitionBytes partitionBytes
	byLoad         bool
}

func (s *splitSettings) flags(f *pflag.FlagSet) {
	s.partitionBytes = split.DefaultPartitionBytes
	f.Var(&s.partitionBytes, "partition-bytes", "size above which a partition splits, such as 500MB or 20GiB; 0 disables it")
	f.BoolVar(&s.byLoad, "load-splits", true, "split partitions under sustained load or throttling")
}

func (s *splitSettings) config() split.Config {
	return split.Config{PartitionBytes: cmp.Or(int64(s.partitionBytes), -1), NoLoadSplits: !s.byLoad}
}

// partitionBytes is the value of --partition-bytes.
type partitionBytes int64

func (b *partitionBytes) Type() string { return "size" }

func (b *partitionBytes) String() string {
	if *b > 0 && *b%humanize.GByte == 0 {
		return fmt.Sprintf("%dGB", *b/humanize.GByte)
	}
	return strconv.FormatInt(int64(*b), 10)
}

func (b *partitionBytes) Set(value string) error {
	size, err := parseSize(value)
	switch {
	case err != nil:
		return err
	case size < minPartitionBytes && value != "0":
		return errors.New("use at least 1MB, or 0 to disable splits by size")
	}
	*b = partitionBytes(size)
	return nil
}

// showSplits prints the splits in progress, and hot keys.
func showSplits(w io.Writer, s status.Status, now time.Time) {
	if len(s.Splits) > 0 {
		fmt.Fprintln(w, "\nSPLITTING TABLE\tGROUP\tINTO\tREASON\tFOR")
	}
	for _, split := range s.Splits {
		age := max(now.Sub(split.Began), 0).Round(time.Second)
		fmt.Fprintf(w, "%s\t%s\t%s %s\t%s\t%s\n", split.Table, split.Group, split.Children[0], split.Children[1], split.Reason, age)
	}
	if len(s.HotKeys) == 0 {
		return
	}
	fmt.Fprintln(w, "\nHOT KEY IN TABLE\tGROUP\tKEY HASH\tSHARE\tFOUND BY\tISOLATED")
	for _, key := range s.HotKeys {
		isolated := "no"
		if key.Isolated {
			isolated = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%.0f%%\t%s\t%s\n", key.Table, key.Group, key.Hash, 100*key.Share, key.Reason, isolated)
	}
}
