package tables

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// slow is a region's tables, with a delay on every change.
type slow struct {
	takes time.Duration

	mu      sync.Mutex
	tables  map[string]*catalog.Table
	changed chan struct{}
}

func (s *slow) Lookup(name string) (*catalog.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tables[name]; t != nil {
		return t, nil
	}
	return nil, storage.Errorf(storage.ResourceNotFound, "no table %s", name)
}

func (s *slow) TableNames() []string { return nil }

func (s *slow) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *slow) CreateTable(_ context.Context, table schema.Table, _ *catalog.Global) (*catalog.Table, error) {
	s.put(table, catalog.Creating)
	time.AfterFunc(s.takes, func() { s.put(table, catalog.Active) })
	return s.Lookup(table.Name)
}

func (s *slow) UpdateTable(_ context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	t, err := s.Lookup(name)
	if err != nil {
		return nil, err
	}
	changed := *t
	if err := change(&changed); err != nil {
		return nil, err
	}
	s.put(changed.Table, changed.Status)
	time.AfterFunc(s.takes, func() { s.put(changed.Table, "") })
	return &changed, nil
}

func (s *slow) put(t schema.Table, status catalog.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if status == "" {
		delete(s.tables, t.Name)
	} else {
		s.tables[t.Name] = &catalog.Table{Table: t, Status: status}
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// TestWaiting checks that DescribeTable waits for a change that is nearly done, because SDK waiters poll only every
// 20 seconds. It also checks that with Prompt, operations wait for their own changes.
func TestWaiting(t *testing.T) {
	for _, tt := range []struct {
		name           string
		takes          time.Duration
		prompt         bool
		created, shown types.TableStatus
	}{
		{"soon", 50 * time.Millisecond, false, "CREATING", "ACTIVE"},
		{"late", 5 * time.Second, false, "CREATING", "CREATING"},
		{"prompt", 5 * time.Second, true, "ACTIVE", "ACTIVE"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tables := &slow{takes: tt.takes, tables: map[string]*catalog.Table{}, changed: make(chan struct{})}
				a := New(Options{Region: "here", Tables: tables, Changed: tables.Changed, Prompt: tt.prompt})
				ctx, name := t.Context(), aws.String("orders")
				created, err := a.createTable(ctx, &CreateTableInput{CreateTableInput: dynamodb.CreateTableInput{
					TableName: name, BillingMode: types.BillingModePayPerRequest,
					AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: "S"}},
					KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
				}})
				if err != nil || created.TableDescription.TableStatus != tt.created {
					t.Fatalf("created: %+v, %v", created, err)
				}
				shown, err := a.describeTable(ctx, &dynamodb.DescribeTableInput{TableName: name})
				if err != nil || shown.Table.TableStatus != tt.shown {
					t.Errorf("shown: %+v, %v", shown, err)
				}

				time.Sleep(tt.takes)
				if _, err := a.deleteTable(ctx, &dynamodb.DeleteTableInput{TableName: name}); err != nil {
					t.Fatal(err)
				}
				if _, err := tables.Lookup(*name); tt.prompt && err == nil {
					t.Error("the table is there after it was deleted")
				}
				_, err = a.describeTable(ctx, &dynamodb.DescribeTableInput{TableName: name})
				if gone := storage.KindOf(err) == storage.ResourceNotFound; gone != (tt.shown == "ACTIVE") {
					t.Errorf("after the deletion: %v", err)
				}
				time.Sleep(tt.takes)
			})
		})
	}
}

func TestDescribeTableOnStaleNode(t *testing.T) {
	for name, strong := range map[string]*catalog.Strong{"regional": nil, "strong": {}} {
		table := schema.Table{Name: "orders"}
		tables := &slow{changed: make(chan struct{}), tables: map[string]*catalog.Table{
			"orders": {Table: table, Status: catalog.Active, Strong: strong},
		}}
		a := New(Options{Tables: tables, Refresh: func(context.Context) error {
			tables.put(table, catalog.Updating)
			return nil
		}})
		out, err := a.describeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
		if err != nil || out.Table.TableStatus != types.TableStatusUpdating {
			t.Errorf("the %s table is described as %+v: %v", name, out, err)
		}
	}
}
