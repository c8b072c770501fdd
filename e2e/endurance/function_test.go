package endurance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// function is the destination of a trigger. It records the first delivery of each change.
type function struct {
	url string

	mu     sync.Mutex
	events []check.Event
	// positions has the indexes of the events, by eventID.
	positions  map[string]int
	duplicates int
	violation  error
}

func newFunction(t *testing.T) *function {
	f := &function{positions: map[string]int{}}
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *function) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var batch struct {
		Records []struct {
			EventID  string
			Dynamodb struct{ Keys, OldImage, NewImage item }
		}
	}
	if err := json.NewDecoder(request.Body).Decode(&batch); err != nil { // the node may have been killed
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range batch.Records {
		e := check.Event{Key: r.Dynamodb.Keys["id"].S, Old: r.Dynamodb.OldImage.digest(), New: r.Dynamodb.NewImage.digest()}
		switch at, repeated := f.positions[r.EventID]; {
		case !repeated:
			f.positions[r.EventID], f.events = len(f.events), append(f.events, e)
		case f.events[at] == e:
			f.duplicates++
		default:
			f.violation = cmp.Or(f.violation, fmt.Errorf("the eventID %s stands for both %v and %v", r.EventID, f.events[at], e))
		}
	}
}

// check checks that the deliveries have every change in order, and lead to the given digests.
func (f *function) check(digests map[string]string) (summary string, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return fmt.Sprintf("%d changes delivered, %d of them again", len(f.events), f.duplicates), cmp.Or(f.violation, check.Chained(f.events, digests, false))
}

// inserted returns the items that the deliveries have created.
func (f *function) inserted() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	keys := map[string]bool{}
	for _, e := range f.events {
		if e.Old == "" {
			keys[e.Key] = true
		}
	}
	return keys
}

func TestFunctionChecksDeliveries(t *testing.T) {
	record := func(id, before, after string) string {
		image := func(n string) string {
			if n == "" {
				return "null"
			}
			return fmt.Sprintf(`{"id": {"S": "k"}, "n": {"N": %q}}`, n)
		}
		return fmt.Sprintf(`{"eventID": %q, "dynamodb": {"Keys": {"id": {"S": "k"}}, "OldImage": %s, "NewImage": %s}}`, id, image(before), image(after))
	}
	a, b, c := record("a", "", "1"), record("b", "1", "2"), record("c", "2", "3")
	for name, records := range map[string][]string{
		"valid": {a, b, a, b, c}, "lost": {a, c}, "behind": {a, b}, "swapped": {b, a, c},
		"reused ID": {a, b, c, record("a", "3", "4")}, "changed ID": {a, b, record("d", "1", "2"), c},
	} {
		f := newFunction(t)
		f.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"Records": [`+strings.Join(records, ",")+`]}`)))
		if _, err := f.check(map[string]string{"k": item{"id": {S: "k"}, "n": {N: "3"}}.digest()}); (err == nil) != (name == "valid") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
