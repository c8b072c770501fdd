package catalog

// Quotas limits what the owner of a table may have. Its errors are of kind LimitExceeded. The methods must not block.
// s is the state of the cluster that would change, so a check within a transaction holds against concurrent ones.
type Quotas interface {
	// AdmitTable checks a new table with that many partitions.
	AdmitTable(s *State, t *Table, partitions int) error
	// AdmitPartitions checks more partitions for a table.
	AdmitPartitions(s *State, t *Table, more int) error
	// AdmitLoad checks that a restore or an import may go on filling a table.
	AdmitLoad(t *Table) error
}

// NoQuotas admits everything.
type NoQuotas struct{}

// AdmitTable implements Quotas.
func (NoQuotas) AdmitTable(*State, *Table, int) error { return nil }

// AdmitPartitions implements Quotas.
func (NoQuotas) AdmitPartitions(*State, *Table, int) error { return nil }

// AdmitLoad implements Quotas.
func (NoQuotas) AdmitLoad(*Table) error { return nil }

// WrittenPartitions counts the partitions of a table that the transaction writes.
func (t *Txn) WrittenPartitions(tableID string) (count int) {
	for _, body := range t.writes {
		if p, ok := body.(*Partition); ok && p.TableID == tableID {
			count++
		}
	}
	return count
}
