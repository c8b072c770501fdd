package objstore_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func patient(t *testing.T) context.Context {
	return objstore.WithRetries(t.Context(), context.Context.Err)
}

// stalling delivers three bytes of each response, and then hangs.
type stalling struct{ objstore.Store }

func (s stalling) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := s.Store.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if len(data) < 3 {
		return io.NopCloser(strings.NewReader(string(data))), err
	}
	return io.NopCloser(io.MultiReader(strings.NewReader(string(data[:3])), hung{ctx})), err
}

type hung struct{ ctx context.Context }

func (h hung) Read([]byte) (int, error) {
	<-h.ctx.Done()
	return 0, h.ctx.Err()
}

func countErrors(t *testing.T, reader sdkmetric.Reader) (total int64) {
	var all metricdata.ResourceMetrics
	is(t, reader.Collect(t.Context(), &all), nil)
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Name == "roundtable.object_store.errors" {
			for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
				total += point.Value
			}
		}
	}
	return total
}

func TestStalledDownloadResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metrics := sdkmetric.NewManualReader()
		s := open(t, objstore.Config{
			Backend: stalling{objstore.NewMemory()}, Registry: &registry{}, Meters: sdkmetric.NewMeterProvider(sdkmetric.WithReader(metrics)),
		}).Archive()
		is(t, objstore.PutBytes(t.Context(), s, "x", []byte("0123456789")), nil)
		for span, want := range map[[2]int64]string{{0, -1}: "0123456789", {1, 7}: "1234567", {2, 6}: "234567"} {
			r := must.Get(s.Get(t.Context(), "x", span[0], span[1]))
			if got, err := io.ReadAll(r); err != nil || string(got) != want {
				t.Errorf("range %v: %q, %v", span, got, err)
			}
			is(t, r.Close(), nil)
		}
		if got := countErrors(t, metrics); got != 3+2+2 {
			t.Errorf("the metric counts %d of 7 stalls", got)
		}

		r := must.Get(s.Get(patient(t), "x", 0, -1))
		defer r.Close()
		is(t, objstore.PutBytes(t.Context(), s, "x", []byte("abcdefghij")), nil)
		_, err := io.ReadAll(r)
		is(t, err, objstore.ErrReplaced)
	})
}

func TestReadsOutlastAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := objstore.NewMemory()
		s := objstore.Over(m)
		is(t, put(s.Archive(), "x"), nil)
		paced := 0
		ctx := objstore.WithRetries(t.Context(), func(context.Context) error {
			paced++
			wantState(t, s, objstore.Failing)
			return nil
		})
		for name, read := range map[string]func() error{
			"get":  func() error { _, err := objstore.GetBytes(ctx, s.Archive(), "x", 100); return err },
			"list": func() error { _, err := s.Archive().List(ctx, "", "", 1); return err },
		} {
			end, failures := time.Now().Add(time.Minute), 0
			m.SetFault(func(context.Context, objstore.Op, string) error {
				if time.Now().After(end) {
					return nil
				}
				failures++
				return syscall.ECONNRESET
			})
			paced = 0
			is(t, read(), nil)
			if wantState(t, s, objstore.OK); paced != failures || failures < 10 || failures > 30 {
				t.Errorf("%s failed %d times in a minute, and paced %d times", name, failures, paced)
			}
		}
	})
}

func TestRetriesEnd(t *testing.T) {
	down := errors.New("the store is down")
	for name, c := range map[string]struct {
		fault, want         error
		impatient           bool
		deadline, cancelled time.Duration
		after               time.Duration
	}{
		"a long outage":     {fault: down, want: down, after: objstore.RetryFor},
		"a far deadline":    {fault: down, want: down, deadline: time.Hour, after: objstore.RetryFor},
		"an API's deadline": {fault: down, want: down, deadline: 30 * time.Second},
		"not enabled":       {fault: down, want: down, impatient: true},
		"cancelled":         {fault: down, want: context.Canceled, cancelled: time.Minute, after: time.Minute},
		"missing":           {fault: objstore.ErrNotFound, want: objstore.ErrNotFound},
		"denied":            {fault: objstore.ErrDenied, want: objstore.ErrDenied},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, ctx := objstore.NewMemory(), patient(t)
				m.SetFault(func(context.Context, objstore.Op, string) error { return c.fault })
				if c.impatient {
					ctx = t.Context()
				}
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				if c.cancelled > 0 {
					time.AfterFunc(c.cancelled, cancel)
				}
				if c.deadline > 0 {
					ctx, cancel = context.WithTimeout(ctx, c.deadline)
					defer cancel()
				}
				start := time.Now()
				_, err := objstore.Over(m).Archive().Get(ctx, "x", 0, -1)
				is(t, err, c.want)
				if took := time.Since(start); took < c.after || took > c.after+c.after/20 { // virtual time
					t.Errorf("failed after %v, want %v", took, c.after)
				}
			})
		})
	}
}
