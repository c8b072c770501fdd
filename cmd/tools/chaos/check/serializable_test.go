package check

import (
	"strings"
	"testing"
	"time"
)

// at gives a transaction a start and an end time.
func at(start, end time.Duration, visits ...ListAccess) Transaction {
	return Transaction{Accesses: visits, Start: start, End: end}
}

func (t Transaction) but(o Outcome) Transaction {
	t.Outcome = o
	return t
}

func gets(list string, n int) ListAccess { return ListAccess{List: list, Append: n} }

func holds(list string, seen ...int) ListAccess {
	return ListAccess{List: list, Saw: true, Length: len(seen), Seen: append([]int{}, seen...)}
}

// counted is an append on the condition that the list has so many numbers, or none with 0.
func counted(list string, length, n int) ListAccess {
	return ListAccess{List: list, Append: n, Saw: true, Length: length}
}

func TestSerializable(t *testing.T) {
	for _, tt := range []struct {
		name    string
		history []Transaction
		// wrong holds the text that the error must contain. It is empty for a valid history.
		wrong []string
	}{
		{"one after the other", []Transaction{
			at(0, 1, gets("a", 1), gets("b", 1)), at(2, 3, counted("a", 1, 2)), at(4, 5, holds("a", 1, 2), holds("b", 1)),
		}, nil},
		{"side by side, in either order", []Transaction{
			at(0, 5, gets("a", 1)), at(0, 5, gets("a", 2)), at(1, 4, holds("a", 2)), at(6, 7, holds("a", 2, 1)),
		}, nil},
		{"unknown, and never seen", []Transaction{at(0, 1, gets("a", 1), gets("b", 1)).but(Unknown), at(2, 3, holds("a"), holds("b"))}, nil},
		{"unknown, and done later", []Transaction{at(0, 1, gets("a", 1)).but(Unknown), at(2, 3, holds("a")), at(4, 5, holds("a", 1))}, nil},
		{"refused, and never seen", []Transaction{at(0, 1, counted("a", 4, 1)).but(Refused), at(2, 3, holds("a"))}, nil},

		{"dirty read", []Transaction{at(0, 1, gets("a", 1)).but(Refused), at(0, 1, holds("a", 1)), at(2, 3, holds("a"))}, []string{"was refused"}},
		{"read of nothing", []Transaction{at(0, 1, holds("a", 1))}, []string{"nobody has appended"}},
		{"done twice", []Transaction{at(0, 1, gets("a", 1)), at(2, 3, holds("a", 1, 1))}, []string{"twice"}},
		{"two orders", []Transaction{
			at(0, 9, gets("a", 1)), at(0, 9, gets("a", 2)), at(0, 9, holds("a", 1)), at(0, 9, holds("a", 2, 1)),
		}, []string{"a was [2 1], and is [1]"}},
		{"lost write", []Transaction{at(0, 1, gets("a", 1)), at(2, 3, holds("a"))}, []string{"ended before", "did not see at a"}},
		{"lost write that was counted", []Transaction{at(0, 9, gets("a", 1)), at(0, 9, counted("a", 1, 2)), at(10, 11, holds("a", 2))}, []string{"did not see at a", "ended before"}},
		{"lost update", []Transaction{
			at(0, 9, counted("a", 0, 1)), at(0, 9, counted("a", 0, 2)), at(10, 11, holds("a", 1, 2)),
		}, []string{"did not see at a", "appended before, to a"}},
		{"write skew", []Transaction{
			at(0, 9, counted("a", 0, 0), gets("b", 1)), at(0, 9, counted("b", 0, 0), gets("a", 2)), at(10, 11, holds("a", 2), holds("b", 1)),
		}, []string{"did not see at a", "did not see at b"}},
		{"half a transaction", []Transaction{
			at(0, 9, gets("a", 1), gets("b", 1)), at(0, 9, holds("a", 1), holds("b")), at(10, 11, holds("a", 1), holds("b", 1)),
		}, []string{"was seen at a by", "did not see at b"}},
		{"half of what is unknown", []Transaction{
			at(0, 9, gets("a", 1), gets("b", 1)).but(Unknown), at(10, 11, holds("a", 1), holds("b")),
		}, []string{"was seen at a by", "did not see at b"}},
		{"two readers, two orders", []Transaction{
			at(0, 9, gets("a", 1)), at(0, 9, gets("b", 1)), at(0, 9, holds("a", 1), holds("b")), at(0, 9, holds("a"), holds("b", 1)),
			at(10, 11, holds("a", 1), holds("b", 1)),
		}, []string{"did not see at a", "did not see at b"}},
		{"a read of the past", []Transaction{
			at(0, 1, gets("a", 1)), at(2, 3, holds("a")), at(4, 5, holds("a", 1)),
		}, []string{"ended before", "did not see at a"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := Serializable(tt.history)
			if len(tt.wrong) == 0 && err != nil {
				t.Error(err)
			}
			for _, words := range tt.wrong {
				if err == nil || !strings.Contains(err.Error(), words) {
					t.Errorf("nobody says %q: %v", words, err)
				}
			}
		})
	}
}
