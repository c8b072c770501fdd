package check

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The guarantees that Merged checks.
const (
	IncrementsSummed  = "a counter is the sum of its acknowledged increments, each counted once"
	AttributesSurvive = "an attribute keeps its last acknowledged value"
)

// maxIncrements keeps a counter within 38 digits.
const maxIncrements = 36

// Merged checks a table with attribute-level merge, whose items are never replaced or deleted. It is
// safe for concurrent use.
//
// Each increment of a counter is another power of ten. The total therefore shows how often each one was
// counted, and neither an unknown outcome nor a second error can hide a lost or doubled increment.
type Merged struct {
	mu                   sync.Mutex
	counters, attributes map[attributeKey][]*mergedWrite
}

type attributeKey struct{ item, name string }

type mergedWrite struct {
	negative bool
	outcome  Outcome
}

// NewMerged returns a checker for an empty table.
func NewMerged() *Merged {
	return &Merged{counters: map[attributeKey][]*mergedWrite{}, attributes: map[attributeKey][]*mergedWrite{}}
}

// Increment returns the amount to add to a counter or, if negative is set, to subtract from it, and a
// function that records the outcome. It reports false once the counter has no digit left.
func (m *Merged) Increment(item, counter string, negative bool) (amount string, record func(Outcome), ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := attributeKey{item, counter}
	n := len(m.counters[key])
	if n == maxIncrements {
		return "", nil, false
	}
	return "1" + strings.Repeat("0", n), m.begin(m.counters, key, negative), true
}

// Set returns the next value of an attribute that only one client writes, and a function that records the outcome.
func (m *Merged) Set(item, attribute string) (value string, record func(Outcome)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := attributeKey{item, attribute}
	record = m.begin(m.attributes, key, false)
	return strconv.Itoa(len(m.attributes[key])), record
}

func (m *Merged) begin(writes map[attributeKey][]*mergedWrite, key attributeKey, negative bool) func(Outcome) {
	w := &mergedWrite{negative: negative, outcome: Unknown}
	writes[key] = append(writes[key], w)
	return func(o Outcome) {
		m.mu.Lock()
		defer m.mu.Unlock()
		w.outcome = o
	}
}

// Count returns how many increments and attribute writes have had an outcome.
func (m *Merged) Count(o Outcome) (increments, attributes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	count := func(all map[attributeKey][]*mergedWrite) (n int) {
		for _, writes := range all {
			for _, w := range writes {
				if w.outcome == o {
					n++
				}
			}
		}
		return n
	}
	return count(m.counters), count(m.attributes)
}

// Check checks a region's values, by item and attribute, once replication has caught up.
func (m *Merged) Check(region string, items map[string]map[string]string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	find := func(all map[attributeKey][]*mergedWrite, check func(string, []*mergedWrite) []string) (findings []string) {
		for key, writes := range all {
			value := items[key.item][key.name]
			for _, problem := range check(value, writes) {
				findings = append(findings, fmt.Sprintf("%s: %s of %s is %q: %s", region, key.name, key.item, value, problem))
			}
		}
		slices.Sort(findings)
		return findings
	}
	return errors.Join(report(IncrementsSummed, find(m.counters, checkSum)), report(AttributesSurvive, find(m.attributes, checkAttribute)))
}

// checkSum takes the increments out of a total, from its last digit on. A missing counter is "".
func checkSum(value string, increments []*mergedWrite) (problems []string) {
	rest, ok := new(big.Int).SetString(value, 10)
	if value == "" {
		rest = new(big.Int)
	} else if !ok {
		return []string{"that is not an integer"}
	}
	ten := big.NewInt(10)
	for i, w := range increments {
		sign := big.NewInt(1)
		if w.negative {
			sign.Neg(sign)
		}
		count := new(big.Int).Mul(rest, sign)
		count.Mod(count, ten)
		if n := count.Int64(); n > 1 || n == 0 && w.outcome == Done || n == 1 && w.outcome == Refused {
			outcome := [...]string{Done: "acknowledged", Refused: "refused", Unknown: "unanswered"}[w.outcome]
			problems = append(problems, fmt.Sprintf("the %s increment %ve%d is counted %d times", outcome, sign, i, n))
		}
		rest.Sub(rest, count.Mul(count, sign)).Quo(rest, ten)
	}
	if rest.Sign() != 0 {
		problems = append(problems, fmt.Sprintf("nobody added %ve%d", rest, len(increments)))
	}
	return problems
}

// checkAttribute also accepts any write of unknown outcome, because that may take effect after later ones.
func checkAttribute(value string, writes []*mergedWrite) []string {
	want := ""
	for i, w := range writes {
		if written := strconv.Itoa(i + 1); w.outcome == Done {
			want = written
		} else if w.outcome == Unknown && value == written {
			return nil
		}
	}
	if value != want {
		return []string{fmt.Sprintf("want %q", want)}
	}
	return nil
}
