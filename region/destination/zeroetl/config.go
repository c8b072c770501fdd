package zeroetl

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

// namePattern applies to warehouses and integrations.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,254}$`)

// Config lists the warehouses that integrations may use. The zero value has none.
type Config struct {
	// URLs have the form NAME=URL, and PasswordFiles the form NAME=PATH. An entry may hold several,
	// separated by commas or white space, since an environment variable cannot be repeated.
	URLs, PasswordFiles []string
	// Custom adds warehouses with another implementation. Tests use it.
	Custom map[string]Warehouse
}

// Warehouse opens a connection for the work on one target table.
type Warehouse func(context.Context, sqldb.Table) (Target, error)

// Target is a connection to a warehouse. sqldb.Conn documents the methods.
type Target interface {
	Claim(ctx context.Context) error
	Reclaim(ctx context.Context) error
	State(ctx context.Context) (sqldb.State, error)
	Apply(ctx context.Context, from sqldb.State, watermark int64, changes iter.Seq2[sqldb.Change, error]) (sqldb.State, error)
	BeginLoad(ctx context.Context, from sqldb.State, load string) (sqldb.State, error)
	Stage(ctx context.Context, b sqldb.Batch, items []sqldb.Change) error
	StageAll(ctx context.Context, b sqldb.Batch, items iter.Seq2[sqldb.Change, error]) error
	Publish(ctx context.Context, from sqldb.State, at sqldb.Position, rows int64) (sqldb.State, error)
	Release(ctx context.Context, dropTable bool) error
	Close()
}

// Check returns the error with which the service would fail to start.
func (c Config) Check() error {
	_, err := c.endpoints()
	return err
}

// Names lists the warehouses of a valid configuration that have a URL, in no order.
func (c Config) Names() []string {
	urls, _ := destination.ParsePairs(c.URLs, namePattern)
	return slices.Collect(maps.Keys(urls))
}

// endpoints checks the configuration without connecting. Its errors quote only valid names.
func (c Config) endpoints() (map[string]*sqldb.Endpoint, error) {
	urls, err := destination.ParsePairs(c.URLs, namePattern)
	if err != nil {
		return nil, fmt.Errorf("--warehouse: %w; expected NAME=URL", err)
	}
	files, err := destination.ParsePairs(c.PasswordFiles, namePattern)
	if err != nil {
		return nil, fmt.Errorf("--warehouse-password-file: %w; expected NAME=PATH", err)
	}
	all := map[string]*sqldb.Endpoint{}
	for name, url := range urls {
		endpoint, err := sqldb.ParseEndpoint(url)
		if err == nil {
			endpoint.PasswordFile = files[name]
			err = endpoint.Check()
		}
		if err != nil {
			return nil, fmt.Errorf("--warehouse %s: %w", name, err)
		}
		delete(files, name)
		all[name] = endpoint
	}
	if len(files) > 0 {
		return nil, errors.New("--warehouse-password-file names a warehouse that --warehouse does not")
	}
	return all, nil
}

// warehouses returns the endpoints and the custom warehouses, which take precedence.
func (c Config) warehouses(endpoints map[string]*sqldb.Endpoint) map[string]Warehouse {
	all := map[string]Warehouse{}
	for name, endpoint := range endpoints {
		all[name] = func(ctx context.Context, t sqldb.Table) (Target, error) {
			conn, err := endpoint.Connect(ctx, t)
			if err != nil {
				return nil, err
			}
			return conn, nil
		}
	}
	maps.Copy(all, c.Custom)
	return all
}
