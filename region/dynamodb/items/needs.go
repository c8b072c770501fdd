package items

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The condition keys that item operations supply to policies.
const (
	attributeKeys = "dynamodb:attributes"
	selectKey     = "dynamodb:select"
	returnKey     = "dynamodb:returnvalues"
	capacityKey   = "dynamodb:returnconsumedcapacity"
	fullScanKey   = "dynamodb:fulltablescan"
)

// conditionValues supplies a request's condition key values for one table. Each is computed only if a policy refers to it. A
// nil function means no values.
type conditionValues struct {
	keys func() ([]item.Value, error)
	// queried replaces keys in a Query, whose partition key may have several attributes.
	queried           func(position int) ([]item.Value, error)
	attributes        func() ([]string, error)
	selects, fullScan func() (string, error)
	returns           string
	capacity          awsjson.Text
}

func (s *conditionValues) values(key string) ([]string, error) {
	one := func(value func() (string, error)) ([]string, error) {
		if value == nil {
			return nil, nil
		}
		text, err := value()
		if err != nil || text == "" {
			return nil, err
		}
		return []string{text}, nil
	}
	switch position, ok := policy.PartitionKeyPosition(key); {
	case ok && s.queried != nil:
		return texts(s.queried(position))
	case ok && position == 0 && s.keys != nil:
		return texts(s.keys())
	}
	switch key {
	case attributeKeys:
		return s.attributes()
	case selectKey:
		return one(s.selects)
	case returnKey:
		return one(func() (string, error) { return s.returns, nil })
	case fullScanKey:
		return one(s.fullScan)
	case capacityKey:
		return one(func() (string, error) { return s.capacity.Value, nil })
	default:
		return nil, nil
	}
}

// texts converts key values to the strings that policies compare.
func texts(values []item.Value, err error) ([]string, error) {
	var all []string
	for _, v := range values {
		switch v.Kind() {
		case item.N:
			all = append(all, v.Number().String())
		case item.B:
			all = append(all, base64.StdEncoding.EncodeToString([]byte(v.Str())))
		default:
			all = append(all, v.Str())
		}
	}
	return all, err
}

// need returns the permission that a request requires on a table or one of its indexes.
func need(action, table string, index awsjson.Text, s conditionValues) access.Need {
	resource := access.TableResource(table)
	if index.Set {
		resource += "/index/" + index.Value
	}
	return access.Need{Action: action, Resource: resource, Values: s.values}
}

// withInput passes a parsed request on to its operation, which gets it from takeInput.
func withInput(needs []access.Need, in any) []access.Need {
	if len(needs) > 0 {
		needs[0].Input = in
	}
	return needs
}

// takeInput returns the request of withInput, or else reads it. It returns that only once, because an operation changes it.
func takeInput[T any](r *awsjson.Request, read func(body []byte) (*T, error)) (*T, error) {
	in, ok := r.Input.(*T)
	if r.Input = nil; ok {
		return in, nil
	}
	return read(r.Body)
}

// writeNeeds are the needs of a write or a condition check. What it returns on success and what
// it returns when its condition fails both count as dynamodb:ReturnValues. Policies treat that
// key as single-valued, so each value is authorized separately.
func writeNeeds(action, table string, index awsjson.Text, s conditionValues, onFailure awsjson.Text) (needs []access.Need) {
	s.returns = cmp.Or(s.returns, "NONE")
	if onFailure.Value == "ALL_OLD" {
		if s.returns != "NONE" {
			needs = append(needs, need(action, table, index, s))
		}
		s.returns = "ALL_OLD"
	}
	return append(needs, need(action, table, index, s))
}

// paginatedNeeds are the needs of a paginated read. Key attributes that it does not name count as
// dynamodb:Attributes only if it returns a cursor, which shows them, or resumes from one, which
// compares them. AWS's example policies leave out some of the keys.
func paginatedNeeds(action, table string, index awsjson.Text, s conditionValues, withKeys func() ([]string, error), resumes bool) []access.Need {
	named := need(action, table, index, s)
	s.attributes = withKeys
	cursor := need(action, table, index, s)
	cursor.Hint = " (pagination needs all table and index keys in dynamodb:Attributes)"
	if !resumes {
		cursor.OnlyIf = hasCursor
	}
	return []access.Need{named, cursor}
}

// hasCursor errs on the safe side for an attribute with one of these names.
func hasCursor(response []byte) bool {
	return bytes.Contains(response, []byte(`"LastEvaluatedKey"`)) || bytes.Contains(response, []byte(`"NextToken"`))
}

// withPageKeys adds the key attributes of the table and the index to those that a paginated read
// names: LastEvaluatedKey and NextToken reveal them whatever the projection is.
func (v view) withPageKeys(attributes []string) []string {
	keys := view{table: v.table}.keys()
	if v.index != nil {
		keys = slices.Concat(keys, v.index.Partition, v.index.Sort)
	}
	for _, k := range keys {
		attributes = append(attributes, k.Name)
	}
	return distinct(attributes)
}

// leading returns the partition key values of items or keys.
func (a *API) leading(table string, items ...item.Encoded) ([]item.Value, error) {
	t, err := a.table(table)
	if err != nil {
		return nil, err
	}
	var values []item.Value
	for _, e := range items {
		if len(e) == 0 {
			continue // the operation rejects a missing item or key
		}
		v, ok, err := e.Attribute(t.Partition.Name)
		if err != nil {
			return nil, err
		}
		if ok {
			values = append(values, v)
		}
	}
	return values, nil
}

// names returns the top-level attribute names of paths and items.
func names(paths []item.Path, items ...item.Encoded) ([]string, error) {
	var all []string
	for _, p := range paths {
		all = append(all, p[0].Name)
	}
	for _, e := range items {
		it, err := e.Decode()
		if err != nil {
			return nil, err
		}
		for _, attribute := range it.All() {
			all = append(all, attribute.Name)
		}
	}
	return distinct(all), nil
}

// selected returns the implied Select of a read that has none. Policies that allow only some attributes use it to
// deny requests for all.
func selected(some bool) string {
	if some {
		return "SPECIFIC_ATTRIBUTES"
	}
	return "ALL_ATTRIBUTES"
}

func (a *API) itemNeeds(o operation) func(body []byte) ([]access.Need, error) {
	return func(body []byte) ([]access.Need, error) {
		in, err := readItemRequest(body, o)
		if err != nil {
			return nil, err
		}
		return withInput(a.needsOfItem(itemActions[o], in, in.capacity), in), nil
	}
}

var itemActions = [...]string{getItem: "GetItem", putItem: "PutItem", updateItem: "UpdateItem", deleteItem: "DeleteItem"}

// needsOfItem are the needs of an operation on one item, alone or in a transaction.
func (a *API) needsOfItem(action string, in *itemRequest, capacity awsjson.Text) []access.Need {
	subject := in.key.Item
	if in.operation == putItem {
		subject = in.item.Item
	}
	s := conditionValues{
		keys:       func() ([]item.Value, error) { return a.leading(in.table.Value, subject) },
		attributes: func() ([]string, error) { return in.attributes(subject) },
		capacity:   capacity,
	}
	if in.operation == getItem {
		s.selects = func() (string, error) { return selected(in.Projection.Set || in.AttributesToGet != nil), nil }
		return []access.Need{need(action, in.table.Value, awsjson.Text{}, s)}
	}
	s.returns = in.returnValues.Value
	return writeNeeds(action, in.table.Value, awsjson.Text{}, s, in.returnOnFailure)
}

// attributes are those that the request names.
func (in *itemRequest) attributes(subject item.Encoded) ([]string, error) {
	if in.operation == getItem {
		projection, err := in.get()
		if err != nil {
			return nil, err
		}
		return names(projection.Paths(), subject)
	}
	cmd, err := in.command()
	if err != nil {
		return nil, in.Words.Envelop(err)
	}
	paths := cmd.Condition.Paths()
	if cmd.Update != nil {
		paths = slices.Concat(paths, cmd.Update.Paths(), cmd.Update.Reads())
	}
	return names(paths, subject)
}

func (a *API) pageNeeds(class string) func(body []byte) ([]access.Need, error) {
	return func(body []byte) ([]access.Need, error) {
		in, err := readPageRequest(body, class)
		if err != nil {
			return nil, err
		}
		s := conditionValues{
			attributes: in.attributes,
			selects:    func() (string, error) { return in.selected(), nil },
			capacity:   in.capacity,
		}
		action := "Scan"
		if in.isQuery {
			action = "Query"
			s.queried = func(position int) ([]item.Value, error) { return a.queried(in, position) }
		}
		withKeys := func() ([]string, error) { return a.pageAttributes(in) }
		return paginatedNeeds(action, in.table.Value, in.index, s, withKeys, len(in.startKey.Item) > 0), nil
	}
}

// selected returns the explicit or implied Select of a paginated read.
func (in *pageRequest) selected() string {
	some := in.Projection.Set || in.AttributesToGet != nil
	switch {
	case in.selects.Set:
		return in.selects.Value
	case in.index.Set && !some:
		return "ALL_PROJECTED_ATTRIBUTES"
	default:
		return selected(some)
	}
}

func (a *API) pageAttributes(in *pageRequest) ([]string, error) {
	named, err := in.attributes()
	if err != nil {
		return nil, err
	}
	v, err := a.viewOf(in)
	if err != nil {
		return nil, err
	}
	return v.withPageKeys(named), nil
}

func (in *pageRequest) attributes() ([]string, error) {
	if !in.isQuery {
		page, err := in.scanPage()
		if err != nil {
			return nil, err
		}
		return names(slices.Concat(page.Projection.Paths(), page.Filter.Paths()))
	}
	condition, page, err := in.queryPage()
	if err != nil {
		return nil, err
	}
	paths := slices.Concat(page.Projection.Paths(), page.Filter.Paths())
	for _, term := range condition.Terms {
		paths = append(paths, item.AttributePath(term.Name))
	}
	return names(paths)
}

// queried returns the values that a Query gives for one attribute of the partition key.
func (a *API) queried(in *pageRequest, position int) ([]item.Value, error) {
	condition, _, err := in.queryPage()
	if err != nil {
		return nil, err
	}
	v, err := a.viewOf(in)
	if err != nil {
		return nil, err
	}
	partition := []schema.KeyAttribute{v.table.Partition}
	if v.index != nil {
		partition = v.index.Partition
	}
	var values []item.Value
	for _, term := range condition.Terms {
		if term.Op == expr.KeyEQ && position < len(partition) && partition[position].Name == term.Name {
			values = append(values, term.Value)
		}
	}
	return values, nil
}

func (a *API) batchGetNeeds(body []byte) ([]access.Need, error) {
	in, err := readBatchGetRequest(body, a.home)
	if err != nil {
		return nil, err
	}
	var needs []access.Need
	for i := range in.tables {
		t := &in.tables[i]
		keys := itemsOf(t.keys)
		needs = append(needs, need("BatchGetItem", t.name, awsjson.Text{}, conditionValues{
			keys: func() ([]item.Value, error) { return a.leading(t.name, keys...) },
			attributes: func() ([]string, error) {
				if err := in.check(); err != nil {
					return nil, err
				}
				return names(t.projection.Paths(), keys...)
			},
			selects:  func() (string, error) { return selected(t.Projection.Set || t.AttributesToGet != nil), nil },
			capacity: in.capacity,
		}))
	}
	return needs, nil
}

func itemsOf(list []request.Attributes) []item.Encoded {
	items := make([]item.Encoded, 0, len(list))
	for _, one := range list {
		if len(one.Item) > 0 {
			items = append(items, one.Item)
		}
	}
	return items
}

func (a *API) batchWriteNeeds(body []byte) ([]access.Need, error) {
	in, err := readBatchWriteRequest(body)
	if err != nil {
		return nil, err
	}
	var needs []access.Need
	for _, t := range in.tables {
		var subjects []request.Attributes
		for _, w := range t.writes {
			subjects = append(subjects, w.put, w.delete)
		}
		items := itemsOf(subjects)
		needs = append(needs, need("BatchWriteItem", t.name, awsjson.Text{}, conditionValues{
			keys:       func() ([]item.Value, error) { return a.leading(t.name, items...) },
			attributes: func() ([]string, error) { return names(nil, items...) },
			returns:    "NONE",
			capacity:   in.capacity,
		}))
	}
	return withInput(needs, in), nil
}

func (a *API) transactGetNeeds(body []byte) ([]access.Need, error) {
	in, err := readTransactGetRequest(body)
	if err != nil {
		return nil, err
	}
	var needs []access.Need
	for _, g := range in.gets {
		needs = append(needs, a.needsOfItem("GetItem", &g.itemRequest, in.capacity)...)
	}
	return needs, nil
}

func (a *API) transactWriteNeeds(body []byte) ([]access.Need, error) {
	in, err := readTransactWriteRequest(body)
	if err != nil {
		return nil, err
	}
	var needs []access.Need
	for _, w := range in.actions {
		if w.named != 1 {
			continue // it refuses the whole transaction
		}
		action := itemActions[w.operation]
		if w.member == "conditionCheck" {
			action = "ConditionCheckItem"
		}
		needs = append(needs, a.needsOfItem(action, &w.itemRequest, in.capacity)...)
	}
	return withInput(needs, in), nil
}
