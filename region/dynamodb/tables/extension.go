package tables

import (
	"context"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// This file is what other control-plane packages use to name, find and describe tables.

// Region is this region's name.
func (a *Control) Region() string { return a.region }

// Home is the region and account that ARNs must name.
func (a *Control) Home() validate.Home { return a.home }

// TableARN is the ARN of a table in this region.
func (a *Control) TableARN(name string) string { return a.describer.arn(name) }

// TableARNIn is the ARN of a table in any region.
func (a *Control) TableARNIn(region, name string) string { return a.describer.arnIn(region, name) }

// TableName validates a required TableName parameter, which may be an ARN, and returns the catalog's name.
func (a *Control) TableName(name *string) (string, error) { return a.tableName(name) }

// Lookup returns a table's record, or the error missing if there is no such table.
func (a *Control) Lookup(name string, missing error) (*catalog.Table, error) {
	return a.lookup(name, missing)
}

// CatchUp waits briefly until Lookup reflects the changes made through other nodes. Without a
// catalog leader, the node responds from the records it has.
func (a *Control) CatchUp(ctx context.Context) {
	if a.refresh == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, describeWait)
	defer cancel()
	_ = a.refresh(ctx)
}

// Describe returns what DescribeTable shows of a table.
func (a *Control) Describe(t *catalog.Table) *types.TableDescription {
	return &a.describer.describe(t).TableDescription
}

// DescribeSchema is Describe for a table that need not exist. Its counts are zero.
func (a *Control) DescribeSchema(t *schema.Table) *types.TableDescription {
	e := a.encryption
	offline := New(Options{Region: e.region, Account: e.account, Encrypted: e.encrypted, PretendKeys: e.pretendKeys, Now: a.now})
	return offline.Describe(&catalog.Table{Table: *t, Status: catalog.Active})
}

// Text converts an SDK string parameter for package validate.
func Text(s *string) awsjson.Text { return text(s) }

// Optional converts a string for a response of the SDK, which omits it if it is empty.
func Optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// EnumText converts an SDK enumeration for package validate.
func EnumText[E ~string](e E) awsjson.Text { return enumText(e) }

// Int converts an SDK integer parameter for package validate.
func Int[N int32 | int64](n *N) awsjson.Int {
	if n == nil {
		return awsjson.Int{}
	}
	return awsjson.Int{Set: true, Value: int64(*n)}
}

// ChildARN is the parts of the ARN of a backup, an export or an import. Table is the catalog's name.
type ChildARN struct{ Region, Table, ID string }

// ParseChildARN reads "<table ARN>/<kind>/<id>", where kind is "backup", "export" or "import". The
// ARN may name any region.
func (a *Control) ParseChildARN(text, kind string) (ChildARN, error) {
	parsed, ok := arn.Parse(text)
	parts := strings.Split(parsed.Resource, "/")
	if !ok || parsed.Service != "dynamodb" || len(parts) != 4 || parts[0] != "table" || parts[2] != kind || slices.Contains(parts, "") {
		return ChildARN{}, awsjson.Validationf("Invalid %s ARN", strings.ToUpper(kind[:1])+kind[1:])
	}
	if !a.home.Owns(parsed) {
		return ChildARN{}, validate.AccessDenied()
	}
	return ChildARN{Region: parsed.Region, Table: a.home.Qualify(parts[1]), ID: parts[3]}, nil
}
