package items

import (
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
	"github.com/roundtabledb/roundtable/storage/item"
)

func (a *API) executeNeeds(body []byte) ([]access.Need, error) {
	in, err := readExecuteRequest(body)
	if err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	if err := in.parse(); err != nil {
		return nil, err
	}
	return a.statementNeeds(&in.statement, in.capacity, &in.token), nil
}

func (a *API) batchExecuteNeeds(body []byte) ([]access.Need, error) {
	in, err := readBatchExecuteRequest(body)
	if err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	var needs []access.Need
	for _, s := range in.parts {
		if s.parse() == nil { // a statement that does not parse is not executed
			needs = append(needs, a.statementNeeds(&s.statement, in.capacity, nil)...)
		}
	}
	return needs, nil
}

func (a *API) executeTransactionNeeds(body []byte) ([]access.Need, error) {
	in, err := readExecuteTransactionRequest(body)
	if err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	var needs []access.Need
	for i, s := range in.statements {
		if err := s.parse(); err != nil {
			return nil, inStatement(i, err)
		}
		needs = append(needs, a.statementNeeds(s, in.capacity, nil)...)
	}
	return needs, nil
}

var statementActions = map[partiql.Verb]string{
	partiql.Select: "PartiQLSelect",
	partiql.Exists: "PartiQLSelect",
	partiql.Insert: "PartiQLInsert",
	partiql.Update: "PartiQLUpdate",
	partiql.Delete: "PartiQLDelete",
}

// returningValues translates RETURNING clauses to values of dynamodb:ReturnValues.
var returningValues = map[string]string{
	"ALL OLD":      "ALL_OLD",
	"ALL NEW":      "ALL_NEW",
	"MODIFIED OLD": "UPDATED_OLD",
	"MODIFIED NEW": "UPDATED_NEW",
}

// statementNeeds are the needs of a parsed statement. token is nil if its operation has no pages.
func (a *API) statementNeeds(s *statement, capacity awsjson.Text, token *awsjson.Text) []access.Need {
	action, index := statementActions[s.Verb], awsjson.Text{Set: s.HasIndex, Value: s.Index}
	about := conditionValues{
		keys: func() ([]item.Value, error) {
			values, _, err := s.reached(a)
			return values, err
		},
		attributes: s.attributes,
		capacity:   capacity,
	}
	if s.Verb == partiql.Select {
		about.selects = func() (string, error) { return selected(s.Columns != nil), nil }
		about.fullScan = func() (string, error) {
			_, keyed, err := s.reached(a)
			return strconv.FormatBool(!keyed), err
		}
		if token != nil {
			withKeys := func() ([]string, error) { return s.pageAttributes(a) }
			return paginatedNeeds(action, s.Table, index, about, withKeys, token.Set)
		}
		return []access.Need{need(action, s.Table, index, about)}
	}
	if s.Verb == partiql.Exists && s.onFailure.Value == "ALL_OLD" {
		// EXISTS takes PartiQLSelect, which a read-only policy limits by dynamodb:Select alone.
		about.selects = func() (string, error) { return selected(false), nil }
	}
	about.returns = returningValues[s.Returning]
	return writeNeeds(action, s.Table, index, about, s.onFailure)
}

func (s *statement) pageAttributes(a *API) ([]string, error) {
	if err := s.locate(a); err != nil {
		return nil, err
	}
	named, err := s.attributes()
	return s.view.withPageKeys(named), err
}

// reached returns the partition keys that a statement can access. It reports false if it can access any.
func (s *statement) reached(a *API) ([]item.Value, bool, error) {
	if err := s.locate(a); err != nil {
		return nil, false, err
	}
	partition, sort := keysOf(s.view.keys())
	if s.Verb == partiql.Insert {
		v := s.Item.Get(partition.Name)
		return []item.Value{v}, true, nil
	}
	places, keyed, err := s.Where.KeyRanges(partition, sort)
	if keyed {
		// An invalid key fails the statement when it runs, which a batch or a transaction
		// reports for that statement alone.
		err = nil
	}
	var values []item.Value
	for _, place := range places {
		values = append(values, place.Partition)
	}
	return values, keyed, err
}

// attributes are those that a statement names.
func (s *statement) attributes() ([]string, error) {
	paths := slices.Concat(s.Columns, s.Where.Paths())
	if s.Update != nil {
		paths = slices.Concat(paths, s.Update.Paths(), s.Update.Reads())
	}
	return names(paths, item.Encode(s.Item))
}
