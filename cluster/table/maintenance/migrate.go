package maintenance

// lacksConflictLimit reports whether the partition got its settings before they could carry the limit.
func (w *worker) lacksConflictLimit() bool {
	has := w.current()
	return has != nil && has.ConflictLimit == 0 && w.want.ConflictLimit != 0 && !w.group.Machine().Retired()
}
