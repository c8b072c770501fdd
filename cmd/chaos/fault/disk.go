package fault

import (
	"context"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cmd/local"
)

// ErrNotPermitted says that there can be no Disk here.
var ErrNotPermitted = errors.New("mounting a test disk requires Linux and permission to mount")

// fullBelow is how many bytes are left on a disk on which a node of a deployment takes
// nothing that grows.
const fullBelow = 130 << 20

// FullDisk fills the disk of a node, and gives the room back.
func FullDisk(d *Disk, of *local.Node) Fault {
	return Fault{
		Name:  fmt.Sprintf("fill the disk of %s", of.Name()),
		Begin: func(context.Context) error { return d.Fill(fullBelow) },
		End:   func(context.Context) error { return d.Free() },
	}
}
