package policy

import "slices"

// Restricts reports whether a statement allows r's action on r's resource for certain leading keys
// or attributes only. The statement's other conditions are disregarded.
func Restricts(documents []*Document, r *Request) (bool, error) {
	for _, d := range documents {
		statements := d.statements
		if d.session != nil {
			statements = slices.Concat(statements, d.session.statements)
		}
		for _, s := range statements {
			if !s.allow || !slices.ContainsFunc(s.conditions, func(c condition) bool { return selectsItemData(c.key) }) {
				continue
			}
			s.conditions = nil
			if applies, err := s.applies(r); applies || err != nil {
				return applies, err
			}
		}
	}
	return false, nil
}

// selectsItemData reports whether a condition key names items or attributes.
func selectsItemData(conditionKey string) bool {
	_, isKey := PartitionKeyPosition(conditionKey)
	return isKey || conditionKey == "dynamodb:attributes"
}
