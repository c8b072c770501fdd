package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// exportedSchema is the output of describe-table, with what that omits of a table's protection.
type exportedSchema struct {
	Table json.RawMessage
	Tags  []types.Tag `json:",omitempty"`
	// Policy is empty if the table has none, and absent if it was not read.
	Policy       *string     `json:",omitempty"`
	StreamPolicy string      `json:",omitempty"`
	StreamTags   []types.Tag `json:",omitempty"`
}

// readSchema returns nil unless a schema is wanted.
func (e Export) readSchema(ctx context.Context) (*exportedSchema, error) {
	if e.Schema == "" {
		return nil, nil
	} else if e.Schema == stdio || samePath(e.Schema, e.Path) {
		return nil, errors.New("--schema must be a file of its own")
	} else if err := checkDestination(e.Schema, e.Force); errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s already exists: use --force to replace it", e.Schema)
	} else if err != nil {
		return nil, err
	}
	t, err := e.Source.describe(ctx, e.Table)
	if err != nil {
		return nil, err
	}
	body, err := e.Source.call(ctx, "DescribeTable", awsjson.AppendShape(nil, &dynamodb.DescribeTableInput{TableName: &e.Table}))
	if err != nil {
		return nil, err
	}
	s := new(exportedSchema)
	if err := json.Unmarshal(body, s); err != nil {
		return nil, e.Source.malformed("DescribeTable", err)
	}
	s.Tags, err = e.Source.tags(ctx, &t.TableArn)
	if err := e.Console.tolerate("the table's tags", err); err != nil || e.SkipPolicies {
		return s, err
	}
	p, err := e.Source.policiesWithTags(ctx, e.Console, t)
	if err != nil {
		return nil, fmt.Errorf("%w\ncorrect that, or %s", err, skipAdvice)
	}
	s.Policy, s.StreamPolicy, s.StreamTags = &p.Table, p.Stream, p.StreamTags
	return s, nil
}

func (e Export) writeSchema(s *exportedSchema) error {
	return WriteAtomically(e.Schema, e.Force, func(f *os.File) error {
		out := json.NewEncoder(printable.NewWriter(f))
		out.SetIndent("", "  ")
		return out.Encode(s)
	})
}
