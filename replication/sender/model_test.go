package sender

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

const modelWindow = 64 << 10

// model is a link to a region that keeps the newest version of each item, and the random events around it.
type model struct {
	windowedPipe
	f      *fixture
	random *rand.Rand
	items  int
	// inFlight has the batches that have no reply yet, and changed each item's last change.
	inFlight []sent
	changed  map[string]uint64

	mu     sync.Mutex
	remote map[string]hlc.Version // by encoded key
}

func (m *model) store(key []byte, v hlc.Version) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v.Newer(m.remote[string(key)]) {
		m.remote[string(key)] = v
	}
}

func (m *model) lacks(key []byte, v hlc.Version) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return v.Newer(m.remote[string(key)])
}

// Recall fails the test if the sender would take the region for rolled back.
func (m *model) Recall(_ context.Context, s *link.Shipment) (int, error) {
	states, err := s.States()
	for _, st := range states {
		if key, _ := m.f.table.EncodeKeyOf(st.Item); m.lacks(key, st.Version) {
			m.f.t.Errorf("the sender expects the region to have %q at %v, which it was never sent", key, st.Version)
		}
	}
	return 0, err
}

// change puts or deletes an item, or merges another region's write of it.
func (m *model) change() {
	id := fmt.Sprint(m.random.IntN(m.items))
	key, _ := m.f.key(id)
	switch n := m.random.IntN(6); n {
	case 0:
		m.f.do(&command.Command{Kind: command.Delete, Key: key})
	case 1:
		time.Sleep(2 * time.Millisecond)
		v := at(time.Now().UnixMilli(), []string{"birch", "cedar"}[m.random.IntN(2)])
		if v.Region == "birch" {
			m.store(key, v)
		}
		m.f.merge(id, v)
	default:
		m.f.put(id, strings.Repeat("x", []int{1, 1, 9000, 100_000}[n-2]))
	}
	m.changed[id] = m.f.partition.Head()
}

func (m *model) merge(s sent) {
	for _, st := range s.states {
		key, _ := m.f.table.EncodeKeyOf(st.Item)
		m.store(key, st.Version)
	}
	s.done(link.Verdict{Done: true}, nil)
}

// answer merges, refuses or loses any batch in flight.
func (m *model) answer() {
	i := m.random.IntN(len(m.inFlight))
	s := m.inFlight[i]
	m.inFlight = slices.Delete(m.inFlight, i, i+1)
	switch m.random.IntN(8) {
	case 0:
		s.done(link.Verdict{RetryAfter: time.Second}, nil)
	case 1:
		s.done(link.Verdict{}, errors.New("lost"))
	default:
		m.merge(s)
	}
}

func (m *model) restart(flush bool) {
	m.f.sender.Stop(flush)
	m.f.sender.Wait()
	o := m.f.sender.options
	o.Link = m
	m.f.sender = Start(o)
}

func (m *model) step() {
	m.inFlight = append(m.inFlight, m.take()...)
	switch n := m.random.IntN(100); {
	case n < 34:
		m.change()
	case n < 72 && len(m.inFlight) > 0:
		m.answer()
	case n < 85:
		time.Sleep(time.Duration(m.random.IntN(2500)) * time.Millisecond)
	case n < 90:
		m.setDown(n < 87)
	case n < 98:
		m.reconnect(0)
	default:
		m.restart(n == 98)
	}
	synctest.Wait()
}

// checkDelivered requires the region to have each of this region's items whose last change is at most seq.
func (m *model) checkDelivered(seq uint64, claim string) {
	for i := range m.items {
		id := fmt.Sprint(i)
		key, _ := m.f.key(id)
		stored, err := m.f.partition.Get(key)
		if err != nil || m.changed[id] <= seq && stored.Version.Region == "amber" && m.lacks(key, stored.Version) {
			m.f.t.Fatalf("%s is %d, but the region lacks change %d of item %s (%v)", claim, seq, m.changed[id], id, err)
		}
	}
}

func (m *model) check() {
	c := m.f.cursor()
	if p, err := decodePosition(c.Seq, c.State); err == nil && p.phase == Feed {
		m.checkDelivered(c.Seq, "the stored cursor")
	}
	st, head := m.f.sender.Status(), m.f.partition.Head()
	switch {
	case st.Head() != head:
		m.f.t.Fatalf("the last change is %d: %+v", head, st)
	case st.Phase == Feed && st.Pending == 0:
		m.checkDelivered(head, "nothing is pending, and the last change")
	case st.Phase == Feed:
		m.checkDelivered(st.Acked, "the acknowledged change")
	}
}

// settle merges everything, and requires the sender to end up idle, with no capacity still reserved in the windows.
func (m *model) settle() {
	m.setDown(false)
	for range 3 {
		for m.inFlight = append(m.inFlight, m.take()...); len(m.inFlight) > 0; m.inFlight = m.take() {
			for _, s := range m.inFlight {
				m.merge(s)
			}
		}
		time.Sleep(2 * time.Second)
	}
	if st := m.f.sender.Status(); st.Phase != Feed || st.Pending != 0 || !st.CaughtUp || st.InFlight != 0 || st.Lag != 0 {
		m.f.t.Fatalf("at the end: %+v", st)
	}
	m.check()
	for _, w := range []*flow.Window{m.live, m.background} {
		// A scan may take more while it holds less than is free.
		scan := flow.Class{Table: "another", Priority: flow.Backfill}
		w.Request(scan, modelWindow/2-1, nil)
		if !w.Request(scan, 1, nil).Granted() {
			m.f.t.Error("the idle sender holds room in a window")
		}
	}
}

func TestCursorPassesOnlyDeliveredChanges(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			items := []int{5, 40, 300}[seed%3]
			shipping(t, func(f *fixture) {
				f.putMany(items, "v")
				f.link.setDown(true)
				if seed%5 == 0 {
					f.maxBacklog = 8000
				}
			}, func(f *fixture) {
				m := &model{
					windowedPipe: windowedPipe{f.link, flow.NewWindow(modelWindow, nil), flow.NewWindow(modelWindow, nil)},
					f:            f, random: rand.New(rand.NewPCG(seed, 1)), items: items,
					changed: map[string]uint64{}, remote: map[string]hlc.Version{},
				}
				m.restart(true)
				m.setDown(false)
				for range 300 {
					m.step()
					m.check()
				}
				m.settle()
			})
		})
	}
}
