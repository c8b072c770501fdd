package iam

import "github.com/roundtabledb/roundtable/region/auth/identity"

// Cached returns the node's copy of the store without any I/O, or nil if the node has not read it yet.
func (s *Service) Cached() *identity.Directory { return s.store.current.Load() }
