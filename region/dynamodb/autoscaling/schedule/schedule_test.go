package schedule

import (
	"strings"
	"testing"
	"time"
)

const layout = "2006-01-02T15:04"

// origin is a Thursday.
var origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestNext(t *testing.T) {
	for _, c := range []struct{ expression, zone, want string }{
		{"at(2026-02-03T04:05:00)", "", "2026-02-03T04:05 never"},
		{"at(2026-07-01T09:00:00)", "Europe/Berlin", "2026-07-01T07:00 never"},
		{"at(2026-03-29T02:30:00)", "Europe/Berlin", "2026-03-29T01:30 never"},
		{"at(2025-01-01T00:00:00)", "", "never"},
		{"rate(1 minute)", "", "2026-01-01T00:01 2026-01-01T00:02"},
		{"rate(36 hours)", "Asia/Tokyo", "2026-01-02T12:00 2026-01-04T00:00"},
		{"cron(30 6 ? * MON *)", "UTC", "2026-01-05T06:30 2026-01-12T06:30"},
		{"cron(10/20 0,23 * * ? *)", "", "2026-01-01T00:10 2026-01-01T00:30 2026-01-01T00:50 2026-01-01T23:10"},
		{"cron(0 9 ? * sat-mon *)", "", "2026-01-03T09:00 2026-01-04T09:00 2026-01-05T09:00 2026-01-10T09:00"},
		{"cron(0 0 L * ? *)", "", "2026-01-31T00:00 2026-02-28T00:00"},
		{"cron(0 0 L-2 * ? *)", "", "2026-01-29T00:00 2026-02-26T00:00"},
		{"cron(0 0 LW JAN,MAY ? *)", "", "2026-01-30T00:00 2026-05-29T00:00"},
		{"cron(0 0 1W 2,8 ? *)", "", "2026-02-02T00:00 2026-08-03T00:00"},
		{"cron(0 0 31W * ? *)", "", "2026-01-30T00:00 2026-03-31T00:00"},
		{"cron(0 0 ? * 6L *)", "", "2026-01-30T00:00 2026-02-27T00:00"},
		{"cron(0 0 ? * L *)", "", "2026-01-03T00:00 2026-01-10T00:00"},
		{"cron(0 0 ? * FRI#5 *)", "", "2026-01-30T00:00 2026-05-29T00:00"},
		{"cron(0 0 29 2 ? 2026-2033)", "", "2028-02-29T00:00 2032-02-29T00:00 never"},
		{"cron(0 0 30 2 ? *)", "", "never"},
		{"cron(0 20 * * ? *)", "Etc/GMT+9", "2026-01-01T05:00 2026-01-02T05:00"},
		// 02:30 does not exist on 29 March, and occurs twice on 25 October.
		{"cron(30 2 28-30 3 ? *)", "Europe/Berlin", "2026-03-28T01:30 2026-03-30T00:30"},
		{"cron(30 2 25,26 10 ? *)", "Europe/Berlin", "2026-10-25T00:30 2026-10-26T01:30"},
		{"cron(30 1 1,2 11 ? *)", "America/New_York", "2026-11-01T05:30 2026-11-02T06:30"},
	} {
		s, err := Parse(c.expression, c.zone, origin)
		if err != nil {
			t.Errorf("%s: %v", c.expression, err)
			continue
		}
		at := origin
		for want := range strings.FieldsSeq(c.want) {
			at = s.Next(at)
			if got := at.UTC().Format(layout); got != want && (want != "never" || !at.IsZero()) {
				t.Errorf("%s in %q: got %s, want %s", c.expression, c.zone, got, want)
			}
		}
	}
}

func TestInvalidExpressions(t *testing.T) {
	for _, expression := range []string{
		"", "daily", "at(2026-02-30T00:00:00)", "at(2026-02-03T00:00:00Z)", "rate(1 minute", "rate(0 minutes)", "rate(-1 hour)", "rate(5 seconds)",
		"rate(4000000000 days)", "cron(0 0 * * ?)", "cron(0 0 * * * *)", "cron(0 0 ? * ? *)", "cron(60 0 * * ? *)", "cron(0/0 0 * * ? *)",
		"cron(0 0 0 * ? *)", "cron(0 0 W * ? *)", "cron(0 0 1,L * ? *)", "cron(0 0 ? * 0 *)", "cron(0 0 ? * 2#6 *)", "cron(0 0 ? * 2#1,3#1 *)",
		"cron(0 0 * * ? 2200)", "cron(0 0 * * ? 2030-2027)", "cron(0, 0 * * ? *)", "cron(? 0 * * ? *)",
	} {
		if _, err := Parse(expression, "", origin); err == nil {
			t.Errorf("%q was accepted", expression)
		}
	}
	for _, zone := range []string{"Mars/Olympus", "Local", "../UTC", "./localtime", "posixrules", "right/UTC", "Etc//UTC"} {
		if _, err := Parse("rate(1 day)", zone, origin); err == nil {
			t.Errorf("zone %q was accepted", zone)
		}
	}
}

func TestLatestAgreesWithNext(t *testing.T) {
	for _, expression := range []string{"rate(7 hours)", "cron(0 8,9 ? * MON-FRI *)", "at(2026-01-02T00:00:00)"} {
		s, err := Parse(expression, "Europe/Berlin", origin)
		if err != nil {
			t.Fatal(err)
		}
		first := s.Next(origin)
		want := first
		for hour := range 200 {
			limit := first.Add(time.Duration(hour) * time.Hour)
			if next := s.Next(want); !next.IsZero() && !next.After(limit) {
				want = next
			}
			if got := Latest(s, first, limit); !got.Equal(want) {
				t.Fatalf("%s until %v: got %v, want %v", expression, limit, got, want)
			}
		}
	}
}
