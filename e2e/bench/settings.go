package main

import (
	"cmp"
	"errors"
	"flag"
	"time"
)

// settings are what the command line says.
type settings struct {
	quick, alone      bool
	goals             string
	binary, dir, json string
	previous, mongod  string
	rounds            int
	duration, limit   time.Duration
	scale             float64
	cases             string
	items, nodes      int
	dataMB, diskGB    int
	resourceSettings
}

type resourceSettings struct {
	keep, profiles string
	serve          []string
	tls            bool
	walMB          int
	writeMB        float64
	idle           time.Duration
}

func (s *resourceSettings) register(f *flag.FlagSet) {
	const all = "overload, isolation, disk, disk-full, disk-use, and the large-table and reference benchmarks"
	f.StringVar(&s.keep, "keep", "", "keep the loaded tables of overload, isolation, disk and the large-table benchmarks in this directory, and reuse them; the reference benchmarks keep theirs in -dir otherwise")
	f.StringVar(&s.profiles, "profiles", "", "write the first node's CPU and heap profiles to this directory, for each case of "+all)
	f.Func("serve", "a further argument of serve, for "+all+"; may be repeated", func(argument string) error {
		s.serve = append(s.serve, argument)
		return nil
	})
	f.BoolVar(&s.tls, "tls", false, "run overload, isolation and bursts on what init writes, with TLS and encryption at rest")
	f.IntVar(&s.walMB, "wal-mb", 128, "the nodes' --wal-mb in disk-use; 0 omits the flag and allows for the largest default")
	f.Float64Var(&s.writeMB, "write-mb", 4, "megabytes per second that each case of disk-use writes")
	f.DurationVar(&s.idle, "idle", 0, "how long disk-use waits after its last write, and the most that disk and disk-full wait for a store to come to rest (default: 5m)")
}

func (s *resourceSettings) validate() error {
	if s.walMB < 0 || s.idle < 0 || !(s.writeMB > 0) {
		return errors.New("-wal-mb and -idle must not be negative, and -write-mb must be positive")
	}
	return nil
}

// loadTime is -duration, or else the scaled default.
func (l *lab) loadTime(full time.Duration) time.Duration {
	return cmp.Or(l.settings.duration, l.scaled(full))
}

// scaled is a part of a long time, scaledCount one of a large amount, as the
// command line asks for.
func (l *lab) scaled(d time.Duration) time.Duration {
	return max(time.Second, time.Duration(float64(d)*l.settings.scale))
}

func (l *lab) scaledCount(n int) int { return max(1, int(float64(n)*l.settings.scale)) }

// largeSize returns the items of the large table, the rounds, and how long each measures latency.
func (l *lab) largeSize() (items, rounds int, d time.Duration) {
	s := l.settings
	if s.quick {
		return cmp.Or(s.items, 30_000), cmp.Or(s.rounds, 1), cmp.Or(s.duration, 4*time.Second)
	}
	return cmp.Or(s.items, l.scaledCount(largeTableItems)), cmp.Or(s.rounds, 3), l.loadTime(largeTableTime)
}
