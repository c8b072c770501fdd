package fault

import (
	"context"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// ErrNotPermitted means that this process cannot mount a Disk.
var ErrNotPermitted = errors.New("mounting a test disk requires Linux and permission to mount")

// fullBelow is the free space, in bytes, at which a node of a deployment refuses writes that add data.
const fullBelow = 130 << 20

// FullDisk fills a node's disk, and frees the space when the fault ends.
func FullDisk(d *Disk, of *local.Node) Fault {
	return Fault{
		Name:  fmt.Sprintf("fill the disk of %s", of.Name()),
		Begin: func(context.Context) error { return d.Fill(fullBelow) },
		End:   func(context.Context) error { return d.Free() },
	}
}
