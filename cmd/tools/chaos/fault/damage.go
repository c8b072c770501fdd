package fault

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/damage"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Damage is one way to damage a file of a data directory. Its Apply method does so.
type Damage = damage.Case

// ErrNoFile says that a data directory has no file to which a Damage applies.
var ErrNoFile = damage.ErrNoFile

// DrawDamage returns the damage that a seed stands for, on a node with or without encryption.
func DrawDamage(seed uint64, encrypted bool) Damage { return damage.Draw(seed, encrypted) }

// DamageRunner returns a function that runs one case like those of DamagedDisks, with clients on one to
// three tables. A second Damage hits the next node at the same time; if both then report a blocked
// repair, the function follows the manual's remedy. It returns the class of the outcome and a summary.
// After an error, the region is unusable.
func DamageRunner(r *local.Region, tables int) func(ctx context.Context, node int, d ...Damage) (class, summary string, err error) {
	return damage.NewRegion(r, tables).Run
}

// DamagedDisks returns a function that makes faults for the nodes of a region. They must not overlap.
//
// Each damages one file, while clients of its own check every response against a model. It ends when
// the node has repaired itself and `roundtable verify` finds nothing. log then gets a summary.
func DamagedDisks(r *local.Region, log func(string)) func(d Damage, node int) Fault {
	region := damage.NewRegion(r, 1)
	return func(d Damage, node int) Fault {
		begun := false
		return Fault{
			Name: fmt.Sprintf("damage %s (%v)", r.Nodes[node].Name(), d),
			Begin: func(ctx context.Context) error {
				err := region.Begin(ctx, node, d)
				begun = err == nil
				return err
			},
			End: func(context.Context) error {
				if !begun {
					return nil
				}
				class, summary, err := region.End()
				if err == nil {
					log(class + "; " + summary)
				}
				return err
			},
		}
	}
}
