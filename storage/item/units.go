package item

// writeUnitBytes is what one of DynamoDB's units of write capacity writes.
const writeUnitBytes = 1024

// WriteUnits is what it costs to write an item: by the greater of its sizes before and after.
func WriteUnits(oldSize, newSize int) uint64 {
	return uint64(max(1, (max(oldSize, newSize)+writeUnitBytes-1)/writeUnitBytes))
}
