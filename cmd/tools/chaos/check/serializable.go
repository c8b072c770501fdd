package check

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// ListAccess is a transaction's access to one list of numbers: a read, an append, or both. Lists only grow, and no two
// transactions append the same number to a list.
type ListAccess struct {
	List string
	// Append is the number that is appended, 0 for none.
	Append int
	// Saw means that the transaction observed the list's previous state. Length is its length, and Seen holds its
	// numbers if the transaction read them instead of only counting them.
	Saw    bool
	Length int
	Seen   []int
}

// Transaction is one client's atomic operation on one or more lists.
type Transaction struct {
	Client     int
	Accesses   []ListAccess
	Outcome    Outcome
	Start, End time.Duration // since the beginning of the history
}

// TxnHistory records the history of clients' transactions. It is safe for concurrent use.
type TxnHistory struct {
	begin time.Time

	mu   sync.Mutex
	done []Transaction
}

// NewTxnHistory begins a history of transactions.
func NewTxnHistory() *TxnHistory { return &TxnHistory{begin: time.Now()} }

// Do runs a transaction and records it. carryOut fills in its observations and its outcome.
func (b *TxnHistory) Do(client int, carryOut func(*Transaction)) {
	t := Transaction{Client: client, Start: time.Since(b.begin)}
	carryOut(&t)
	t.End = time.Since(b.begin)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = append(b.done, t)
}

// Transactions returns what was noted, in order of ending.
func (b *TxnHistory) Transactions() []Transaction {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.done)
}

// Serializable checks strict serializability: the transactions must appear to run one at a time, each between its
// start and its end. The history must end with a read of all lists.
//
// The reads of a list give the order of its appends. That orders any two transactions that conflict on a list, and
// the resulting graph must have no cycle (Adya's thesis; Kingsbury and Alvaro, "Elle").
func Serializable(history []Transaction) error {
	const promise = "transactions of a region happen one after the other"
	lists, findings := orders(history)
	if len(findings) == 0 {
		g := precedence(history, lists)
		if circle := g.shortestCycle(); circle != nil {
			findings = append(findings, g.describe(history, circle))
		}
	}
	return report(promise, findings)
}

// list holds what is known about a list: the writer of each number, the order of the numbers, and the transactions
// that took effect but whose appends were never observed.
type list struct {
	writer map[int]int
	order  []int
	unseen []int
}

// orders determines the order of all appends, and reports the reads that are inconsistent with it.
func orders(history []Transaction) (lists map[string]*list, findings []string) {
	lists = map[string]*list{}
	for i, t := range history {
		for _, v := range t.Accesses {
			if lists[v.List] == nil {
				lists[v.List] = &list{writer: map[int]int{}}
			}
			l := lists[v.List]
			if v.Append != 0 {
				l.writer[v.Append] = i
			}
			if t.Outcome == Done && len(v.Seen) > len(l.order) {
				l.order = v.Seen
			}
		}
	}
	for _, t := range history {
		for _, v := range t.Accesses {
			l := lists[v.List]
			if t.Outcome != Done || !v.Saw {
				continue
			}
			if v.Length > len(l.order) || v.Seen != nil && !slices.Equal(v.Seen, l.order[:len(v.Seen)]) {
				findings = append(findings, fmt.Sprintf("%s was %v, and is %v to %v", v.List, l.order, v.Seen, t))
			}
		}
	}
	for name, l := range lists {
		findings = append(findings, l.invalidNumbers(name, history)...)
	}
	return lists, findings
}

// invalidNumbers reports the numbers in a list that were never appended, were refused, or appear twice.
func (l *list) invalidNumbers(name string, history []Transaction) (findings []string) {
	for i, n := range l.order {
		switch by, known := l.writer[n]; {
		case !known:
			findings = append(findings, fmt.Sprintf("%s has %d, which nobody has appended", name, n))
		case history[by].Outcome == Refused:
			findings = append(findings, fmt.Sprintf("%s has %d, of a transaction that was refused: %v", name, n, history[by]))
		case slices.Contains(l.order[:i], n):
			findings = append(findings, fmt.Sprintf("%s has %d twice: %v", name, n, history[by]))
		}
	}
	return findings
}

// String describes a transaction.
func (t Transaction) String() string {
	text := fmt.Sprintf("client %d, %v … %v:", t.Client, t.Start, t.End)
	for _, v := range t.Accesses {
		if v.Saw {
			text += fmt.Sprintf(" %s has %d numbers", v.List, v.Length)
		}
		if v.Append != 0 {
			text += fmt.Sprintf(" %s gets %d", v.List, v.Append)
		}
	}
	return text + [...]string{"", ", refused", ", unknown"}[t.Outcome]
}
