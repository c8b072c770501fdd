package fault

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cmd/internal/damage"
	"github.com/roundtabledb/roundtable/cmd/local"
)

// Damage is one way to damage a file of a data directory. Its Apply method does so.
type Damage = damage.Case

// ErrNoFile says that a data directory has no file to which a Damage applies.
var ErrNoFile = damage.ErrNoFile

// DrawDamage returns the damage that a seed stands for, on a node with or without encryption.
func DrawDamage(seed uint64, encrypted bool) Damage { return damage.Draw(seed, encrypted) }

// DamagedDisks returns a function that makes faults for the nodes of a region. They must not overlap.
//
// Each damages one file, while clients of its own check every response against a model. It ends when
// the node has repaired itself and `roundtable verify` finds nothing. tell then gets a summary.
func DamagedDisks(r *local.Region, tell func(string)) func(d Damage, node int) Fault {
	region := damage.NewRegion(r)
	return func(d Damage, node int) Fault {
		begun := false
		return Fault{
			Name: fmt.Sprintf("damage %s (%v)", r.Nodes[node].Name(), d),
			Begin: func(ctx context.Context) error {
				err := region.Begin(ctx, d, node)
				begun = err == nil
				return err
			},
			End: func(context.Context) error {
				if !begun {
					return nil
				}
				outcome, err := region.End()
				if err == nil {
					tell(outcome.String())
				}
				return err
			},
		}
	}
}
