package admission

// Shedding reports whether requests are queued, which may end in their rejection. It is false for a nil Controller.
func (c *Controller) Shedding() bool {
	return c != nil && c.Stats(CPU).Waiting+c.Stats(Storage).Waiting > 0
}
