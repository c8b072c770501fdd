package processtest

import (
	"cmp"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// PrepareServer is process.Prepare for the HTTP servers alone, in front of a fake store. ARNs must name
// o.Region, and the table operations work on o.Tables unless o.Control is set.
func PrepareServer(o process.ServerOptions) (*process.Server, error) {
	account := cmp.Or(o.Account, cluster.DefaultAccount)
	o.Home = validate.Home{Region: o.Region, Account: account}
	if o.Control == nil {
		o.Control = tables.New(tables.Options{Region: o.Region, Account: account, Home: o.Home, Tables: o.Tables, Logger: o.Logger})
	}
	return process.Prepare(o)
}
