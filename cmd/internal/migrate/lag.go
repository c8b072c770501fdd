package migrate

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// streamRetention is how long DynamoDB keeps a record.
	streamRetention = 24 * time.Hour
	// The lag is checked in each lagInterval, and a warning is repeated after lagWarningInterval.
	lagInterval        = time.Minute
	lagWarningInterval = 10 * time.Minute
	// The position moves only after a whole page, which can take minutes at a slow pace. The lag is therefore
	// judged when it has moved, or after stallTimeout.
	stallTimeout = time.Hour
)

// warnOfSlowScan prints a warning if a scan leaves less than half of the retention for catching up.
func warnOfSlowScan(console Console, f forecast) {
	if left, flag, _ := f.left(); left > streamRetention/2 {
		console.printf("warning: the scan needs %s, but DynamoDB keeps changes for only 24 h, and the copy fails if it loses any: raise %s or the table's capacity, and restart the copy", approximately(left), flag)
	}
}

// watchLag warns while the copy is heading for the end of the stream's retention.
func (f *follower) watchLag(ctx context.Context) {
	var last time.Duration
	var wasScanned bool
	var lastAt, lastThrough, warned time.Time
	for loop.Sleep(ctx, lagInterval) {
		var lag time.Duration
		var scanned bool
		var through time.Time
		f.locked(func() { lag, scanned, through = f.state.Stream.lag(), f.state.Scanned, f.state.Stream.through() })
		if wasScanned && through.Equal(lastThrough) && time.Since(lastAt) < stallTimeout {
			continue
		}
		growth := time.Duration(float64(lag-last) * lagInterval.Seconds() / time.Since(lastAt).Seconds()).Round(time.Second)
		switch {
		case time.Since(warned) < lagWarningInterval:
		case !scanned && lag > streamRetention/2:
			warned = time.Now()
			f.Console.printf("warning: the scan has not finished after %s, and the copy fails once its lag exceeds the stream's retention, 24 h on DynamoDB%s", approximately(lag), f.remedy())
		case wasScanned && lag > lagInterval && growth > time.Second:
			warned = time.Now()
			left := time.Duration((streamRetention - lag).Seconds() / growth.Seconds() * float64(lagInterval))
			f.Console.printf("warning: the copy is falling behind: its lag is %v and grew by %v in a minute; it fails once that exceeds the stream's retention, and would reach DynamoDB's 24 h in %s%s",
				lag, growth, approximately(left), f.remedy())
		}
		last, lastAt, lastThrough, wasScanned = lag, time.Now(), through, scanned
	}
}

// remedy continues a warning with the limits that are being reached.
func (f *follower) remedy() (text string) {
	for _, d := range (forecast{f.Source.readDemand(f.Table, 0), f.Target.writeDemand(f.TargetTable, 0)}) {
		if s := d.pacer.Status(); s.Limited() && s.Saved < s.Rate/2 {
			text += fmt.Sprintf("\n%s is limited to %s (%s): raise %s or the table's capacity, and restart the copy", d.what, unitsPerSecond(s.Rate), s.Reason, d.flag)
		}
	}
	return text
}
