package main

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

// Goal 12: bulk transfers between two regions use the link and leave room for clients. A backlog
// drains beside light client traffic at 0.7 of its idle rate or more. Items of 100 KB cross a round
// trip of 200 ms at 0.7 of their rate without delay or more. For the backfill, see backfill.go.

const (
	// lightRate is the puts per second beside a backlog.
	lightRate = 100
	// longRoundTrip and largeItemBytes describe the long-link case.
	longRoundTrip  = 200 * time.Millisecond
	largeItemBytes = 100_000
)

// flowCase is a part of the goal that can be run alone.
type flowCase struct {
	name              string
	items, quickItems int
	measure           func(ctx context.Context, l *lab, items int) error
}

func chooseFlowCases(s settings) ([]flowCase, error) {
	all := []flowCase{
		{"backfill", 5_000_000, 200_000, measureBackfill},
		{"backlog", 1_000_000, 150_000, measureBacklog},
		{"long-link", 10_000, 3_000, measureLongLink},
	}
	if s.items < 0 {
		return nil, fmt.Errorf("-items must not be negative: %d", s.items)
	}
	return chooseCases(s, all)
}

func (c flowCase) String() string { return c.name }

func (c flowCase) size(l *lab) int {
	if l.settings.quick {
		return cmp.Or(l.settings.items, l.scaledCount(c.quickItems))
	}
	return cmp.Or(l.settings.items, l.scaledCount(c.items))
}

func durationOfFlowControl(l *lab) (total time.Duration) {
	cases, _ := chooseFlowCases(l.settings) // run has validated them
	for _, c := range cases {
		total += 20*time.Second + time.Duration(c.size(l))*12*time.Minute/time.Duration(c.items)
	}
	return total
}

func measureFlowControl(ctx context.Context, l *lab) error {
	cases, err := chooseFlowCases(l.settings)
	for _, c := range cases {
		if failed := errors.Join(c.measure(ctx, l, c.size(l)), l.cleanUp()); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", c.name, failed))
		}
	}
	return err
}

// drain describes a backlog and the conditions under which it is sent.
type drain struct {
	name      string
	roundTrip time.Duration
	item      func(i int) string
	// clientRate is the puts per second to the same table in the sending region.
	clientRate float64
}

func measureBacklog(ctx context.Context, l *lab, items int) error {
	return l.compareDrains(ctx, items,
		drain{fmt.Sprintf("drain of %d changes beside %d puts/s", items, lightRate), 2 * wanDelay, plainItem, lightRate},
		drain{"without clients", 2 * wanDelay, plainItem, 0})
}

func measureLongLink(ctx context.Context, l *lab, items int) error {
	return l.compareDrains(ctx, items,
		drain{fmt.Sprintf("drain of %d items of 100 KB at a round trip of %v", items, longRoundTrip), longRoundTrip, incompressibleItem, 0},
		drain{"without delay", 0, incompressibleItem, 0})
}

func incompressibleItem(i int) string {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(i))
	value := make([]byte, largeItemBytes)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return fmt.Sprintf(`{"pk":{"S":"large-%d"},"v":{"B":"%s"}}`, i, base64.StdEncoding.EncodeToString(value))
}

// compareDrains measures both drains in each round, every time in new regions.
func (l *lab) compareDrains(ctx context.Context, items int, subject, baseline drain) error {
	rounds := l.rounds
	if l.settings.quick {
		rounds = cmp.Or(l.settings.rounds, 1)
	}
	var rates [2][]float64
	for n := range rounds {
		for i, d := range []drain{subject, baseline} {
			l.progress.say("round %d of %d: %s", n+1, rounds, d.name)
			rate, err := d.measure(ctx, l, items)
			if err := errors.Join(err, l.cleanUp()); err != nil {
				return fmt.Errorf("%s: %w", d.name, err)
			}
			l.progress.say("%s: %.0f items/s", d.name, rate)
			rates[i] = append(rates[i], rate)
		}
	}
	l.tell(judge.Beside(l.goal, subject.name, "items/s", rates[0], baseline.name, rates[1], judge.AtLeast(0.7)))
	return nil
}

// measure returns the items per second at which the backlog arrives. It pauses replication to build
// the backlog, because after a cut the time to reconnect would count.
func (d drain) measure(ctx context.Context, l *lab, items int) (rate float64, err error) {
	w, err := l.startWorld(ctx, d.roundTrip/2, worldRegions[:2])
	if err != nil {
		return 0, err
	}
	if err := w.createGlobalTable(ctx, table); err != nil {
		return 0, err
	}
	if err := w.operateReplication(ctx, "pause"); err != nil {
		return 0, err
	}
	if err := w.ends[0].fill(ctx, l, items, d.item); err != nil {
		return 0, err
	}
	if d.clientRate > 0 {
		stop := w.ends[0].putSteadily(ctx, d.clientRate)
		defer func() { err = errors.Join(err, stop().First) }()
	}
	duty.Sleep(ctx, 2*l.warmUp)
	if err := w.operateReplication(ctx, "resume"); err != nil {
		return 0, err
	}
	return w.arrivalRate(ctx, l, items)
}

func (w *world) operateReplication(ctx context.Context, action string) error {
	path := fmt.Sprintf("/replication/%s/%s/%s", table, w.regions[1].Name, action)
	_, err := operations.Ask(ctx, http.MethodPost, w.regions[0].Nodes[0].Operations, path)
	return err
}

// arrivalRate measures from the last poll before the first arrival until all items have arrived. A
// slow drain is measured only in part.
func (w *world) arrivalRate(ctx context.Context, l *lab, items int) (float64, error) {
	limit := 2 * time.Minute
	if l.settings.quick {
		limit = 15 * time.Second
	}
	before, err := w.received(ctx, "accepted")
	resumed := time.Now()
	for begin := resumed; err == nil && duty.Sleep(ctx, 50*time.Millisecond); {
		var arrived float64
		arrived, err = w.received(ctx, "accepted")
		l.progress.tick("%.0f of %d items have arrived", arrived, items)
		switch took := time.Since(begin); {
		case err != nil:
		case arrived == before && time.Since(resumed) > limit:
			err = fmt.Errorf("nothing has arrived after %v", limit)
		case arrived == before:
			begin = time.Now()
		case arrived >= float64(items) || took > limit:
			return (arrived - before) / took.Seconds(), nil
		}
	}
	return 0, cmp.Or(err, ctx.Err())
}

// received counts the changes that the second region has received with an outcome.
func (w *world) received(ctx context.Context, outcome string) (float64, error) {
	return w.regions[1].Nodes[0].Metric(ctx, "roundtable_replication_received_total", fmt.Sprintf("outcome=%q", outcome))
}
