package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/internal/pace"
)

// metered adds pages and consumed capacity to a fakeAWS whose items all have about 4 KB.
type metered struct {
	*fakeAWS
	// silent hides the consumed capacity. indexCost is the units of the index "x" for each write.
	silent     bool
	indexCost  float64
	throttling string
	// refuses is how a request is throttled: by "exception" or as "unprocessed".
	refuses string
	// units is the total so far, and largest the most of one request after the first seconds.
	units, largest float64
	began          time.Time
}

func fourKB(key int) string { return fmt.Sprintf(`{"S":"%4080d"}`, key) }

func newMetered(a *fakeAWS, c *Client, items, capacity int) *metered {
	m := &metered{fakeAWS: a, began: time.Now()}
	for key := range items {
		a.items[key] = fourKB(key)
	}
	a.described = object{"ItemCount": items, "TableSizeBytes": 4090 * items, "ProvisionedThroughput": object{"ReadCapacityUnits": capacity, "WriteCapacityUnits": capacity}}
	c.clock.transport = m
	return m
}

func (m *metered) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	var in struct {
		fakeRequest
		Limit                  int
		ExclusiveStartKey      *fakeItem
		ReturnConsumedCapacity string
	}
	if err := json.Unmarshal(body, &in); err != nil {
		return nil, err
	}
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	out, status, units := object{}, http.StatusOK, 0.0
	m.with(func() {
		switch {
		case m.refuses == "exception" && operation == "Scan":
			out, status = exception("ProvisionedThroughputExceededException"), http.StatusBadRequest
		case m.refuses == "unprocessed" && operation == "BatchWriteItem":
			out = object{"UnprocessedItems": object{"t": in.RequestItems.T}}
		case operation == "Scan":
			out, units = m.page(in.Segment, in.TotalSegments, in.Limit, in.ExclusiveStartKey)
			out["ConsumedCapacity"] = object{"CapacityUnits": units}
		case operation == "BatchGetItem":
			out, units = m.answer(operation, in.fakeRequest), float64(bytes.Count(body, []byte(`"k"`)))
			out["ConsumedCapacity"] = []object{{"CapacityUnits": units}}
		case operation == "BatchWriteItem":
			count := float64(bytes.Count(body, []byte(`"k"`)))
			out, units = m.answer(operation, in.fakeRequest), 4*count
			out["ConsumedCapacity"] = []object{{
				"CapacityUnits": units + count*m.indexCost, "Table": object{"CapacityUnits": units},
				"GlobalSecondaryIndexes": object{"x": object{"CapacityUnits": count * m.indexCost}},
			}}
		default:
			if out = m.answer(operation, in.fakeRequest); m.throttling != "" && operation == "DescribeTable" {
				out["RoundtableThrottling"] = m.throttling
			}
		}
		if m.units += units; time.Since(m.began) > 5*time.Second {
			m.largest = max(m.largest, units)
		}
		if m.silent || in.ReturnConsumedCapacity == "" {
			delete(out, "ConsumedCapacity")
		}
	})
	time.Sleep(5 * time.Millisecond)
	body, err := json.Marshal(out)
	return &http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(body))}, err
}

func (m *metered) page(segment, segments, limit int, after *fakeItem) (out object, units float64) {
	var items []fakeItem
	for _, key := range slices.Sorted(maps.Keys(m.items)) {
		if key%segments != segment || after != nil && key <= after.K.N {
			continue
		}
		if items = append(items, itemOf(key, m.items[key])); len(items) == limit || len(items) == maxPageUnits {
			return object{"Items": items, "LastEvaluatedKey": itemOf(key, "")}, float64(len(items))
		}
	}
	return object{"Items": items}, float64(max(1, len(items)))
}

// output is a Console's text, which several goroutines write.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func (l *live) expectOutput(out *output, parts ...string) {
	l.Helper()
	for _, part := range parts {
		if !strings.Contains(out.String(), part) {
			l.Errorf("the output lacks %q:\n%s", part, out)
		}
	}
}

// expectDuration allows 15% in either direction, or a second.
func (l *live) expectDuration(seconds float64, run func(context.Context) error) {
	l.Helper()
	began := time.Now()
	l.expect(run(l.Context()), "")
	if took := time.Since(began).Seconds(); math.Abs(took-seconds) > max(1, 0.15*seconds) {
		l.Errorf("took %.1f s, want %.1f s", took, seconds)
	}
}

func limitOf(text string) (l pace.Limit) {
	if err := l.Set(text); err != nil {
		panic(err)
	}
	return l
}

func TestCopyPace(t *testing.T) {
	index := func(_ *live, _, to *metered) {
		to.described["GlobalSecondaryIndexes"] = []object{{"IndexName": "x", "ProvisionedThroughput": object{"WriteCapacityUnits": 20}}}
		to.indexCost = 1
	}
	// The source has 300 items, which cost 300 read and 1,200 write units. The first 100 units need no wait.
	for name, c := range map[string]struct {
		reads, writes int
		change        func(l *live, from, to *metered)
		seconds       float64
		says          string
	}{
		"reads":         {40, 0, nil, 20, "reading t at up to 10 units/s (25% of its capacity)\nexpected time: about 20 s, if the reported size is current; --read-capacity"},
		"writes":        {0, 100, nil, 44, "expected time: about 44 s, if the reported size is current; --write-capacity"},
		"progress":      {40, 0, nil, 20, " s left (--read-capacity)"},
		"an index":      {0, 1000, index, 40, "25% of the capacity of index x"},
		"silent reads":  {40, 0, func(_ *live, from, _ *metered) { from.silent = true }, 20, ""},
		"silent writes": {0, 100, func(_ *live, _, to *metered) { to.silent = true }, 44, ""},
		"unknown size":  {40, 0, func(_ *live, from, _ *metered) { from.described["TableSizeBytes"] = 0 }, 20, "expected time: unknown"},
		"a share":       {40, 0, func(l *live, _, _ *metered) { l.job.Source.readLimit = limitOf("50%") }, 10, "20 units/s (50%"},
		"a rate":        {0, 0, func(l *live, _, _ *metered) { l.job.Target.writeLimit = limitOf("55") }, 20, "55 units/s"},
		"unlimited":     {40, 0, func(l *live, _, _ *metered) { l.job.Source.readLimit = limitOf("unlimited") }, 0, ""},
		"on demand":     {0, 0, nil, 0, "no capacity limits the pace"},
		"not enforced":  {5, 5, func(_ *live, from, to *metered) { from.throttling, to.throttling = "off", "observe" }, 0, ""},
		"enforced":      {40, 0, func(_ *live, from, _ *metered) { from.throttling = "enforce" }, 20, ""},
		"with a maximum": {0, 0, func(_ *live, from, _ *metered) {
			from.described["OnDemandThroughput"] = object{"MaxReadRequestUnits": 40}
		}, 20, ""},
		"a tiny table": {5, 5, func(_ *live, from, _ *metered) {
			maps.DeleteFunc(from.items, func(key int, _ string) bool { return key >= 20 })
		}, 0, ""},
	} {
		runLive(t, name, func(l *live) {
			var out output
			from, to := newMetered(l.from, l.job.Source, 300, c.reads), newMetered(l.to, l.job.Target, 0, c.writes)
			if c.change != nil {
				c.change(l, from, to)
			}
			l.job.Follow, l.job.Parallel, l.job.Console = false, 8, NewConsole(&out)
			l.expectDuration(c.seconds, l.job.Run)
			if l.expectOutput(&out, c.says); !maps.Equal(l.from.items, l.to.items) {
				l.Error("the tables differ")
			}
			if c.reads > 0 && from.largest > 0.7*float64(c.reads) || c.writes > 0 && to.largest > 0.25*float64(c.writes) {
				l.Errorf("one request cost %v read or %v write units", from.largest, to.largest)
			}
		})
	}
}

func TestOtherCommandsArePaced(t *testing.T) {
	runLive(t, "export and import", func(l *live) {
		newMetered(l.from, l.job.Source, 300, 40)
		newMetered(l.to, l.job.Target, 0, 100)
		var out output
		path := filepath.Join(l.TempDir(), "t.json")
		l.expectDuration(20, Export{Source: l.job.Source, Table: "t", Path: path, Parallel: 8, Console: NewConsole(&out)}.Run)
		l.expectDuration(44, Import{Target: l.job.Target, Table: "t", Paths: []string{path}, Parallel: 8, Console: NewConsole(&out)}.Run)
		l.expectOutput(&out, "expected time: about 20 s", "expected time: about 44 s", "imported 300 items")
	})
	runLive(t, "compare and its recheck", func(l *live) {
		newMetered(l.from, l.job.Source, 300, 40)
		newMetered(l.to, l.job.Target, 100, 0)
		job := Compare{Source: l.job.Source, Target: l.job.Target, Table: "t", Parallel: 8, Stdout: io.Discard, Console: l.job.Console}
		l.expectDuration(20+20, func(ctx context.Context) error {
			l.expect(job.Run(ctx), "200 missing")
			return nil
		})
	})
}

func TestThrottlingSlowsACopy(t *testing.T) {
	for _, refuses := range []string{"exception", "unprocessed"} {
		runLive(t, refuses, func(l *live) {
			from, to := newMetered(l.from, l.job.Source, 600, 40), newMetered(l.to, l.job.Target, 0, 160)
			m, pacer := from, l.job.Source.meter("t").reads
			if refuses == "unprocessed" {
				m, pacer = to, l.job.Target.meter("t").writes
			}
			var out output
			l.job.Follow, l.job.Console = false, NewConsole(&out)
			l.start()
			full := pacer.Status().Rate
			m.with(func() { m.refuses = refuses })
			time.Sleep(20 * time.Second)
			m.with(func() { m.refuses = "" })
			if rate := pacer.Status().Rate; rate > full/4 {
				l.Errorf("%v of %v units/s while throttled", rate, full)
			}
			if l.wait(""); pacer.Status().Rate != full || !maps.Equal(l.from.items, l.to.items) {
				l.Errorf("the tables differ, or the pace has not recovered: %+v", pacer.Status())
			}
			l.expectOutput(&out, ", throttled")
		})
	}
}

func TestCopyFollowsLowerCapacity(t *testing.T) {
	runLive(t, "within a minute", func(l *live) {
		from := newMetered(l.from, l.job.Source, 500, 20)
		l.job.Follow = false
		l.start()
		from.with(func() { from.described["ProvisionedThroughput"] = object{"ReadCapacityUnits": 4} })
		l.expectDuration(160, func(context.Context) error { l.wait(""); return nil })
	})
}

func TestLiveCopyAtASlowPace(t *testing.T) {
	runLive(t, "warns when it falls behind", func(l *live) {
		var out output
		newMetered(l.to, l.job.Target, 0, 16) // one item per second
		l.job.Console = NewConsole(&out)
		l.start()
		for key := range 200 {
			l.from.set(key, fourKB(key))
			time.Sleep(1250 * time.Millisecond)
		}
		if strings.Contains(out.String(), "falling behind") {
			l.Errorf("a copy that keeps up warns:\n%s", &out)
		}
		for key := range 600 {
			l.from.set(key, fourKB(-key))
			time.Sleep(300 * time.Millisecond)
		}
		l.expectOutput(&out, "the copy is falling behind", "writing t is limited to 4 units/s (25% of its capacity): raise --write-capacity")
	})
	runLive(t, "does not warn while it catches up in long pages", func(l *live) {
		var out output
		newMetered(l.to, l.job.Target, 0, 4) // a page of 60 items takes four minutes
		l.job.Console = NewConsole(&out)
		l.start()
		l.stop()
		for key := range 180 {
			l.from.set(key, fourKB(key))
			time.Sleep(20 * time.Second)
		}
		l.start()
		if l.awaitCopy("the backlog", 15*time.Minute); strings.Contains(out.String(), "falling behind") {
			l.Error("a copy that catches up warns that it is falling behind")
		}
	})
	runLive(t, "starts no write after an interrupt", func(l *live) {
		newMetered(l.to, l.job.Target, 0, 16)
		l.start()
		for key := range 100 {
			l.from.set(key, fourKB(key))
		}
		time.Sleep(10500 * time.Millisecond)
		before := len(l.to.snapshot())
		l.expectDuration(0, func(context.Context) error { l.stop(); return nil })
		if after := len(l.to.snapshot()); after != before {
			l.Errorf("%d items were written after the interrupt", after-before)
		}
		l.start()
		l.finish()
	})
	runLive(t, "warns of a scan that outlasts the stream", func(l *live) {
		var out output
		newMetered(l.from, l.job.Source, 1, 4).described["TableSizeBytes"] = 1 << 30
		l.job.Console = NewConsole(&out)
		l.start()
		l.expectOutput(&out, "warning: the scan needs about 3 days")
	})
	runLive(t, "names a rate that delays the cutover", func(l *live) {
		newMetered(l.from, l.job.Source, 190, 0)
		l.job.Source.readLimit = limitOf("5")
		l.start()
		l.expect(Cutover{Checkpoint: l.job.Checkpoint}.AwaitReady(l.Context()), "")
		l.expect(l.cutover.Run(l.Context()), "--read-capacity limits to 5 units/s: raise --timeout")
		l.cutover.Timeout = 2 * time.Minute
		l.finish()
	})
	runLive(t, "hurries only for the cutover", func(l *live) {
		newMetered(l.from, l.job.Source, 200, 4)
		newMetered(l.to, l.job.Target, 0, 400)
		l.start()
		l.expect(Cutover{Checkpoint: l.job.Checkpoint}.AwaitReady(l.Context()), "")
		for key := range 200 { // which of them are sampled depends on the order of the scan's segments
			l.to.set(key, fourKB(key+1))
		}
		l.expect(l.cutover.Run(l.Context()), "may have lost writes")
		if time.Sleep(2 * time.Second); l.job.Source.meter("t").reads.Status().Rate != 1 {
			l.Error("the pace is not restored after a refused cutover")
		}
		for key := range 200 {
			l.to.set(key, fourKB(key))
		}
		l.cutover.Verify = VerifyAll
		l.expect(l.cutover.Run(l.Context()), "")
		l.wait("")
	})
}

// sessions issues keys that a server accepts for a minute. Like the SDK's cache, it keeps them until it is told otherwise.
type sessions struct {
	http.RoundTripper
	mu     sync.Mutex
	token  string
	broken bool
}

func (s *sessions) Retrieve(context.Context) (aws.Credentials, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.token == "" && s.broken {
		return aws.Credentials{}, errors.New("the SSO session has expired")
	} else if s.token == "" {
		s.token = time.Now().Add(time.Minute).Format(time.RFC3339)
	}
	return aws.Credentials{AccessKeyID: "x", SecretAccessKey: "x", SessionToken: s.token}, nil
}

func (s *sessions) InvalidateCredentials(rejected aws.Credentials) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if rejected.SessionToken == s.token {
		s.token = ""
	}
}

func (s *sessions) setBroken(broken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = broken
}

func (s *sessions) RoundTrip(r *http.Request) (*http.Response, error) {
	if expiry, _ := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Security-Token")); time.Now().After(expiry) {
		name := []string{"ExpiredTokenException", "ExpiredToken", "UnrecognizedClientException"}[expiry.Minute()%3]
		return &http.Response{StatusCode: http.StatusBadRequest, Body: io.NopCloser(strings.NewReader(`{"__type":"x#` + name + `"}`))}, nil
	}
	return s.RoundTripper.RoundTrip(r)
}

func TestLiveCopyRenewsCredentials(t *testing.T) {
	runLive(t, "or stops with a checkpoint", func(l *live) {
		var out output
		s := &sessions{RoundTripper: l.from, broken: true}
		l.job.Source.credentials, l.job.Source.clock.transport, l.job.Source.console = s, s, NewConsole(&out)
		l.expectDuration(0, func(ctx context.Context) error { l.expect(l.job.Run(ctx), "SSO session"); return nil })
		s.setBroken(false)
		l.start()
		time.Sleep(3 * time.Minute)
		l.from.set(1, number(1))
		if l.awaitCopy("after three sessions", 3*time.Second); out.String() != "" {
			l.Errorf("a prompt renewal was reported: %s", &out)
		}

		s.setBroken(true)
		time.Sleep(renewalTimeout - time.Minute)
		l.from.set(2, number(2))
		s.setBroken(false)
		l.awaitCopy("after a new login", 15*time.Second)
		l.expectOutput(&out, "waiting up to 5m0s for new credentials", "work again")

		s.setBroken(true)
		l.expectDuration((renewalTimeout + 50*time.Second).Seconds(), func(context.Context) error { l.wait("were not renewed within 5m0s"); return nil })
		_, err := os.Stat(l.job.Checkpoint)
		l.expect(err, "")
		l.from.set(3, number(3))
		s.setBroken(false)
		l.start()
		l.finish()
	})
}
