package function

import (
	"errors"
	"regexp"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

var (
	plainName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	fullName  = regexp.MustCompile(`^(?:(?:arn:aws[a-z-]{0,16}:lambda:([A-Za-z0-9_.-]{1,64}):)?([0-9]{12}):function:)?` +
		`([A-Za-z0-9_-]{1,64})(?::(\$LATEST|[A-Za-z0-9_-]{1,128}))?$`)
)

// Name identifies a function. Only Function and Qualifier select what is invoked.
type Name struct {
	// Region and Account are empty unless they were part of an ARN.
	Region, Account string
	Function        string
	// Qualifier is a version or an alias, or empty.
	Qualifier string
}

// ParseName accepts what Lambda does: a name, an ARN or a partial ARN (ACCOUNT:function:NAME), each
// with an optional :QUALIFIER.
func ParseName(nameOrARN string) (Name, error) {
	m := fullName.FindStringSubmatch(nameOrARN)
	if m == nil {
		return Name{}, errors.New("invalid function name: expected 1 to 64 letters, digits, hyphens or underscores, or a function ARN, with an optional :version or :alias")
	}
	return Name{Region: m[1], Account: m[2], Function: m[3], Qualifier: m[4]}, nil
}

// String returns the function's name with its qualifier.
func (n Name) String() string {
	if n.Qualifier == "" {
		return n.Function
	}
	return n.Function + ":" + n.Qualifier
}

// ARN returns the function's ARN in a region and an account.
func (n Name) ARN(region, account string) string {
	return arn.Format("lambda", region, account, "function:"+n.String())
}
