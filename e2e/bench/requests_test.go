package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// item is an item as requests have it; all attributes are strings.
type item map[string]map[string]string

func (i item) size() int {
	n := 0
	for name, value := range i {
		n += len(name) + len(value["S"])
	}
	return n
}

// Items are of the usual size, as DynamoDB counts it.
func TestItemsHaveTheirSize(t *testing.T) {
	keys := map[string]bool{}
	for i := range 1000 {
		var it item
		if err := json.Unmarshal([]byte(plainItem(i)), &it); err != nil {
			t.Fatalf("%s: %v", plainItem(i), err)
		}
		if it.size() != peer.ItemBytes {
			t.Fatalf("item %d has %d bytes", i, it.size())
		}
		keys[it["pk"]["S"]] = true
	}
	if len(keys) != 1000 {
		t.Errorf("1000 items have %d keys", len(keys))
	}
}

func TestParsePage(t *testing.T) {
	for _, c := range []struct {
		answer, last string
		count        int
		fails        bool
	}{
		{answer: `{"Count":2,"Items":[{"pk":{"S":"a"}},{"pk":{"S":"b"}}],"ScannedCount":2}`, count: 2},
		{answer: `{"Items":[],"LastEvaluatedKey":{"pk":{"S":"}\""}},"Count":0,"ScannedCount":7}`, last: `{"pk":{"S":"}\""}}`},
		{answer: `{"Items":[]}`, fails: true},
		{answer: `{"Count":"two"}`, fails: true},
	} {
		p, err := parsePage([]byte(c.answer))
		if c.fails != (err != nil) || err == nil && (p.count != c.count || string(p.last) != c.last) {
			t.Errorf("%s: %d, %s, %v", c.answer, p.count, p.last, err)
		}
	}
}

// shelf is as much of a table as tables are filled with.
type shelf struct {
	t      *testing.T
	mu     sync.Mutex
	keys   []string
	refuse int
}

func (s *shelf) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		s.t.Error(err)
	}
	var request struct {
		RequestItems map[string][]struct{ PutRequest struct{ Item item } }
	}
	if err := json.Unmarshal(body, &request); err != nil {
		s.t.Errorf("%s: %v", body, err)
	}
	_, name, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	answer := map[string]any{}
	switch {
	case name == "BatchWriteItem" && s.refuse > 0:
		s.refuse--
		answer["UnprocessedItems"] = request.RequestItems
	case name == "BatchWriteItem":
		for _, put := range request.RequestItems[table] {
			s.keys = append(s.keys, put.PutRequest.Item["pk"]["S"])
		}
		answer["UnprocessedItems"] = map[string]any{}
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		s.t.Error(err)
	}
}

// A table is filled with every item once, though batches be refused.
func TestFill(t *testing.T) {
	s := &shelf{t: t, refuse: 2}
	server := httptest.NewServer(s)
	defer server.Close()
	l := newTestLab(t)
	e := endpoints{name: "shelf", urls: []string{server.URL}, region: "r"}
	const n = 63
	if err := e.fill(t.Context(), l, n, plainItem); err != nil {
		t.Fatal(err)
	}
	want := map[string]int{}
	for i := range n {
		want[peer.Key(uint64(i))] = 1
	}
	got := map[string]int{}
	for _, k := range s.keys {
		got[k]++
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// Puts are compared with etcd where it was faster, in everything.
func TestBetterEtcdCounts(t *testing.T) {
	l := newTestLab(t)
	p := puts{region: endpoints{name: "Roundtable"}}
	p.judgeEtcd(l, map[string]series{
		nameOf(p.region, "put", 64): {{PerSecond: 450, P99: 4, ServerCPU: 10}},
		etcdPut("all nodes", 64):    {{PerSecond: 100, P99: 1, ServerCPU: 100}},
		etcdPut("leader", 64):       {{PerSecond: 150, P99: 8, ServerCPU: 20}},
	}, 64)
	for i, ratio := range []float64{3, 0.5, 0.5} {
		if r := l.rows[i]; *r.Ratio != ratio || !*r.Met || !strings.Contains(r.Peer, "leader") {
			t.Errorf("%+v", r)
		}
	}
}

// A peer that is missing is said to be missing, and judges nothing.
func TestMissingPeer(t *testing.T) {
	l := newTestLab(t)
	p := puts{region: endpoints{name: "Roundtable"}, noEtcd: &peer.MissingError{Peer: "etcd", Err: errors.New("no package")}}
	p.judgeEtcd(l, map[string]series{nameOf(p.region, "put", 64): {{PerSecond: 300}}}, 64)
	for _, r := range l.rows {
		if r.Met != nil || r.Ratio != nil || r.PeerValue != nil || r.Note != "etcd is missing: no package" {
			t.Errorf("%+v", r)
		}
	}
}

func TestSeriesErrors(t *testing.T) {
	s := series{{}, {Errors: 2, First: errors.New("a")}, {Errors: 1, First: errors.New("b")}}
	if got := s.errors(); got != "3 operations failed, the first with: a" {
		t.Error(got)
	}
	if (series{load.Sample{}}).errors() != "" {
		t.Error("no error is an error")
	}
}
