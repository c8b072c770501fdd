package layout

// HoldsItemData reports whether a section has items or data derived from them. An emptied partition has no
// keys there: see Meta.Emptied.
func HoldsItemData(section byte) bool {
	return section == Items || section == Collections || section == TTLQueue || section == Indexes
}

// Interleaved reports whether SectionRange includes the keys of other groups in the keyspace.
func Interleaved(section byte) bool {
	return section == TTLQueue || section == Indexes || section == CommitRecords || section == KeyedTokens
}
