package items

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// UnparsedObserver returns the function for access.Guard.Unparsed. It reports the item operations that never
// ran, because authorization could not parse them.
func (a *API) UnparsedObserver() func(context.Context, *awsjson.Request, error) {
	own := a.Operations().Targets()
	return func(ctx context.Context, r *awsjson.Request, err error) {
		if own[r.Target] != nil {
			fail := func(*apiCall, context.Context, *awsjson.Request, []byte) ([]byte, error) { return nil, err }
			_, _ = a.in(r.Account).metered(r.Operation, fail)(ctx, r, nil) // the caller has the error
		}
	}
}

// countsAsInvalid tells a request that is wrong from one that was denied or has met another transaction.
func countsAsInvalid(report *usage.Request, err error) bool {
	return report.Outcome == usage.UserError && awsjson.ExceptionOf(err).Name != "AccessDeniedException" &&
		!slices.ContainsFunc(report.Accesses, func(u usage.Access) bool { return u.TransactionConflict })
}

// namedTables returns the existing tables that a request names, as far as its body is readable. Most requests are
// validated before their tables are looked up, so the operation itself cannot tell.
func (a *API) namedTables(body []byte) []*catalog.Table {
	if a.CachedTable == nil {
		return nil
	}
	var tables []*catalog.Table
	readTableNames(awsjson.NewReader(body), 0, func(name string) {
		if t := a.CachedTable(a.home.Qualify(validate.TableName(name))); t != nil && a.home.Check(name) == nil &&
			len(tables) < maxNamedTables && !slices.Contains(tables, t) {
			tables = append(tables, t)
		}
	})
	return tables
}

const (
	// maxNamedTables is the most tables that a valid request can name.
	maxNamedTables = 100
	// maxNameDepth is that of the name in a transaction's action.
	maxNameDepth = 2
)

func readTableNames(r *awsjson.Reader, depth int, found func(name string)) {
	if depth > maxNameDepth {
		r.Skip()
		return
	}
	for r.Struct("") {
		switch string(r.Name()) {
		case "TableName":
			found(r.Text().Value)
		case "Statement":
			found(tableOfStatement(r.Text().Value))
		case "RequestItems":
			for r.Map("") {
				found(string(r.Name()))
				r.Skip()
			}
		case "TransactItems", "TransactStatements", "Statements":
			for r.List() {
				readTableNames(r, depth+1, found)
			}
		case "Get", "Put", "Update", "Delete", "ConditionCheck":
			readTableNames(r, depth+1, found)
		default:
			r.Skip()
		}
	}
}

// tableClause captures the name after FROM, INTO or UPDATE. Its other alternatives pass over quotes and comments.
var tableClause = regexp.MustCompile(`(?is)'[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/|\b(?:from|into|update)\b\s*("[^"]*"|\w+)`)

// tableOfStatement finds the table of a statement that need not parse.
func tableOfStatement(text string) string {
	for _, match := range tableClause.FindAllStringSubmatch(text[:min(len(text), maxStatement)], -1) {
		if match[1] != "" {
			return strings.Trim(match[1], `"`)
		}
	}
	return ""
}
