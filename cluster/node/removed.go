package node

import (
	"errors"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
)

// ErrRemoved matches, with errors.Is, an error from Start or Config.Fatal if the cluster has
// removed this node or replaced its disk. Restarting with the same data directory cannot succeed.
var ErrRemoved error = errcode.NodeRemoved

// IsRemoved reports whether an error from Start or Config.Fatal says that the cluster has
// removed or replaced this node's disk.
func IsRemoved(err error) bool { return errors.Is(err, ErrRemoved) }
