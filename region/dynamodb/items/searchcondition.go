package items

import (
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// checkSearchCondition checks a condition, which may be nil, against the search schema of x. The messages and
// their order are those of "SearchConditionExpression reference for vector indexes" in DynamoDB's guide.
func checkSearchCondition(x *schema.VectorIndex, c *expr.Condition) error {
	if c == nil && x.Hash != nil {
		return awsjson.Validationf("SearchConditionExpression must be provided when SearchSchema has a HASH key")
	} else if c == nil {
		return nil
	}
	condition, err := c.SearchCondition()
	if err == nil && x.Hash != nil {
		err = checkHashCondition(x.Hash.Name, condition)
	}
	if err != nil {
		return err
	}
	for _, test := range condition.Tests() {
		if err := checkSearchTest(x, test); err != nil {
			return err
		}
	}
	return nil
}

func checkHashCondition(hash string, condition expr.SearchCondition) error {
	count := 0
	for _, part := range condition.Conjuncts() {
		if !slices.ContainsFunc(part.Tests(), func(test expr.SearchCondition) bool { return test.Attribute == hash }) {
			continue
		}
		if count++; part.Operator != "=" {
			return awsjson.Validationf("SearchConditionExpression must use = on the HASH attribute, not inside OR or NOT; HASH attribute: %s", hash)
		}
	}
	switch {
	case count == 0:
		return awsjson.Validationf("SearchConditionExpression must have all HASH attributes in configured SearchSchema")
	case count > 1:
		return awsjson.Validationf("SearchConditionExpression must contain only one condition on the HASH attribute; " +
			"to search more than one HASH value, make one SearchVectors call for each value")
	}
	return nil
}

var rangeOperators = []string{"<", "<=", ">", ">=", "BETWEEN"}

func checkSearchTest(x *schema.VectorIndex, test expr.SearchCondition) error {
	keys := x.Keys()
	at := slices.IndexFunc(keys, func(k schema.KeyAttribute) bool { return k.Name == test.Attribute })
	if at < 0 {
		return awsjson.Validationf("SearchConditionExpression must not contain any attributes that is not in SearchSchema. Invalid attribute: %s", test.Attribute)
	}
	kind, isHash := keys[at].Kind, at == 0 && x.Hash != nil
	if kind != item.N && slices.Contains(rangeOperators, test.Operator) {
		return awsjson.Validationf("SearchConditionExpression allows this operator only on Number (N) attributes; operator: %s, attribute: %s, attribute type: %s",
			test.Operator, test.Attribute, kind)
	}
	for _, v := range test.Values {
		switch {
		case v.Kind() != kind:
			return awsjson.Validationf("Type of '%s' attribute in SearchConditionExpression (%s) does not match type in search schema (%s)", test.Attribute, v.Kind(), kind)
		case isHash && kind != item.N && v.Str() == "":
			return awsjson.Validationf("One or more parameter values are not valid. The AttributeValue for a key attribute cannot contain an empty value. Key: %s", test.Attribute)
		}
	}
	return nil
}
