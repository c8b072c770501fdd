package machine

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// epochFencePrefix begins the name of a read-only fence that concerns only requests with a command.ClientEpoch. It
// refuses their checks and consistent reads too. It must not be registered below command.VersionClientEpochs.
const epochFencePrefix = ReadOnlyFencePrefix + "epoch:"

// EpochFence returns the name of the fence that refuses the requests of a region's clients with a lower epoch.
func EpochFence(least command.ClientEpoch) string {
	return fmt.Sprintf("%s%d:%s", epochFencePrefix, least.Number, least.Region)
}

func parseEpochFence(name string) (least command.ClientEpoch, ok bool) {
	rest, ok := strings.CutPrefix(name, epochFencePrefix)
	if !ok {
		return least, false
	}
	number, region, _ := strings.Cut(rest, ":")
	least.Region = region
	least.Number, _ = strconv.ParseUint(number, 10, 64) // a malformed fence refuses nothing
	return least, true
}

// CheckEpoch returns an error of kind ReadOnly if a fence refuses an epoch, which may be nil.
func (p *Partition) CheckEpoch(e *command.ClientEpoch) *storage.Error {
	if e == nil {
		return nil
	}
	if all := p.leastEpochs.Load(); all != nil {
		for _, least := range *all {
			if least.Region == e.Region && e.Number < least.Number {
				return storage.Errorf(storage.ReadOnly, "The clients of region %s have moved to another region, which does not serve all tables of this request.", e.Region)
			}
		}
	}
	return nil
}
