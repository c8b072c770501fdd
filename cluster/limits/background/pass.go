package background

// Pass sizes the slices of a pass over a partition's items. Keys are ordered by hash, so new items land
// ahead of the pass too, and one that is much slower than the inserts would practically never end.
type Pass struct {
	begun        bool
	items, bytes int64
}

// Earned is called before each slice with the partition's size. It returns the growth since the last
// call, which the slice may cover in addition, without charge.
func (p *Pass) Earned(items, bytes int64) (moreItems, moreBytes int) {
	if p.begun {
		moreItems, moreBytes = int(max(0, items-p.items)), int(max(0, bytes-p.bytes))
	}
	*p = Pass{begun: true, items: items, bytes: bytes}
	return moreItems, moreBytes
}
