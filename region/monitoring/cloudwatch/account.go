package cloudwatch

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// in returns the API of an account. member is empty for the management account.
func (a *API) in(member string) *API {
	own := *a
	own.o.History = accountHistory{a.o.History, member}
	if member != "" {
		own.o.Account, own.member = member, member
	}
	return &own
}

// accountHistory is the series of one account, with the table names that its clients use.
type accountHistory struct {
	history.Reader
	member string
}

func (h accountHistory) List(ctx context.Context, table string, since time.Time) ([]history.Series, error) {
	all, err := h.Reader.List(ctx, schema.QualifiedName(h.member, table), since)
	var own []history.Series
	for _, s := range all {
		member := s.Member
		s = renamed(s, func(qualified string) (short string) {
			member, short = schema.SplitName(qualified)
			return short
		})
		if member == h.member {
			own = append(own, s)
		}
	}
	return own, err
}

func (h accountHistory) Query(ctx context.Context, queries []history.Query) ([]history.Result, error) {
	queries = slices.Clone(queries)
	for i, q := range queries {
		q.Series.Member = h.member
		queries[i].Series = renamed(q.Series, func(short string) string { return schema.QualifiedName(h.member, short) })
	}
	return h.Reader.Query(ctx, queries)
}

// renamed returns a copy of a series with another TableName.
func renamed(s history.Series, rename func(string) string) history.Series {
	s.Dimensions = slices.Clone(s.Dimensions)
	for i, d := range s.Dimensions {
		if d.Name == history.TableName {
			s.Dimensions[i].Value = rename(d.Value)
		}
	}
	return s
}
