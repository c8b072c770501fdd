package format

import (
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Condition returns the condition of the item that Next returned last, or nil. It is not validated.
func (r *Reader) Condition() *request.Expressions { return r.condition }

// beginCondition reports whether a member is a part of the condition that the record lacks so far.
// A repeated member is unexpected, like a second item.
func (r *record) beginCondition(name []byte) bool {
	x := r.condition
	var missing bool
	switch string(name) {
	case "ConditionExpression":
		missing = x == nil || !x.Condition.Set
	case "ExpressionAttributeNames":
		missing = x == nil || x.Names == nil
	case "ExpressionAttributeValues":
		missing = x == nil || x.Values == nil
	}
	if missing && x == nil {
		r.condition = &request.Expressions{Words: request.Bare}
	}
	return missing
}

// conditionField reads the value of a field that beginCondition has accepted.
func (p *ionParser) conditionField(x *request.Expressions, name string) {
	token, _ := p.annotated()
	isText := name == "ConditionExpression"
	switch {
	case isText && token == ionString:
		x.Condition = awsjson.Text{Set: true, Value: string(p.text)}
		return
	case isText || token != ionStruct || p.invalid != nil:
		p.reject("expected a string as ConditionExpression, and structs as ExpressionAttributeNames and ExpressionAttributeValues")
		p.discard(token, 0)
		return
	}
	encoded := p.attributes()
	if p.invalid != nil || p.err != nil {
		return
	}
	placeholders, err := encoded.Decode()
	p.check(err)
	if name == "ExpressionAttributeValues" {
		x.Values = map[string]item.Value{}
		for _, a := range placeholders.All() {
			x.Values[a.Name] = a.Value
		}
		return
	}
	x.Names = map[string]string{}
	for _, a := range placeholders.All() {
		if a.Value.Kind() != item.S {
			p.reject("expected a string for %.40q in ExpressionAttributeNames", a.Name)
			return
		}
		x.Names[a.Name] = a.Value.Str()
	}
}
