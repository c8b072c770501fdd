package items

import (
	"crypto/sha256"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// checkPayload refuses a transaction that carries more than 4 MB. The size of the items
// that its updates produce is known, and checked, only at apply.
func checkPayload(cmds []router.TableCommand) error {
	total := 0
	for _, c := range cmds {
		size, err := c.Command.PayloadSize()
		if err != nil {
			return err
		}
		total += size
	}
	if total > limits.MaxTransactSize {
		return awsjson.Validationf("Transaction payload size cannot exceed 4MB. Payload Size: %d", total)
	}
	return nil
}

// digestOf identifies what a transaction asks for. A retry may reach a node of another
// release, so the digest is of the original encoding unless that is too long to propose.
func digestOf(cmds []router.TableCommand) []byte {
	weight := 0
	for _, c := range cmds {
		weight += c.Command.Weight(limits.MaxCommandBytes - weight)
	}
	h := sha256.New()
	for _, c := range cmds {
		h.Write([]byte(c.Table.TransactionID()))
		c.Command.Hash(h, weight > limits.MaxCommandBytes)
	}
	return h.Sum(nil)
}

// checkAssignedKeys refuses an update that sets an index key to an oversized value. Apply
// checks this too, but only if the condition holds.
func checkAssignedKeys(t *schema.Table, u *expr.Update) error {
	if len(t.Indexes) == 0 {
		return nil
	}
	assigned := u.AssignedScalars()
	if assigned.Size() <= limits.MaxSortKeySize {
		return nil
	}
	encoded := item.Encode(assigned)
	for i := range t.Indexes {
		d := index.Of(&t.Indexes[i])
		if err := d.CheckSize(encoded, nil); err != nil {
			return err
		}
	}
	return nil
}

// entries is the range of an index that a key condition selects.
func (v view) entries(partition []item.Value, terms []expr.KeyTerm) (query.Range, error) {
	size := 0
	for _, value := range partition {
		size += value.Size()
	}
	if size > limits.MaxPartitionKeySize {
		// The service's own text lacks the space.
		return query.Range{}, awsjson.Validationf("One or more parameter values were invalid: "+
			"Size of hashkey has exceeded the maximum size limit of%d bytes", limits.MaxPartitionKeySize)
	}
	d := index.Of(v.index)
	return query.Entries(d.Prefix(partition), terms), nil
}

// checkSortSize refuses the conditions of a Query on a sort key if their values are longer than such a key can be.
// The attributes of a multi-attribute key count together, and each bound of BETWEEN on its own.
func checkSortSize(terms ...expr.KeyTerm) error {
	size := 0
	for _, t := range terms {
		longest := t.Value.Size()
		if t.Op == expr.KeyBetween {
			longest = max(longest, t.High.Size())
		}
		size += longest
	}
	if size > limits.MaxSortKeySize {
		return awsjson.Validationf("One or more parameter values were invalid: "+
			"Aggregated size of all range keys has exceeded the size limit of %d bytes", limits.MaxSortKeySize)
	}
	return nil
}

// footprint is what an item of a size counts towards the memory of a response. For most items
// that is the size. One with many small elements takes up to twelve times as much as JSON,
// which is about twice the overhead of its encoding.
func footprint(it item.Encoded, size int) int { return max(size, 2*(len(it)-size)) }
