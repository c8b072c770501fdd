package zeroetl

// Stats describes the integrations that this node or no node runs. It reads only memory.
func (s *Service) Stats() (all []Description) {
	for _, i := range *s.observed.Load() {
		all = append(all, i.describe(s.now()))
	}
	return all
}
