package format

// NextChange is Next for an incremental export.
func (r *Reader) NextChange() (Change, error) {
	rec, err := r.next()
	if rec.item != nil {
		r.err = fileError(r.Line(), "the file is not an incremental export")
		return Change{}, r.err
	}
	return rec.Change, err
}
