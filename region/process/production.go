package process

import "github.com/roundtabledb/roundtable/region/internal/feature/production"

// ProductionReport is the response of GET /production.
type ProductionReport = production.Report

// ProductionFinding is an item of the production checklist that is not met.
type ProductionFinding = production.Finding

func (p *Process) productionSettings() production.Settings {
	c := &p.config
	s := production.Settings{
		Credentials: p.verifier, SecretFiles: c.SecretFiles, CAFile: c.CAFile, Warnings: c.Warnings,
		PeerTLS: c.Node.Peers != nil, PeerTLSOnly: c.Node.Peers.Secure(),
		APITLS: c.Certificate != nil, PlainOperations: c.Operations != nil && !c.OperationsTLS,
		ObjectStore: c.ObjectStore.URL != "" || c.ObjectStore.Backend != nil, AuditLog: c.AuditLog != "",
	}
	if c.Node.Gossip != nil {
		s.GossipKey, s.SecondaryGossipKey = string(c.Node.Gossip.Key), string(c.Node.Gossip.SecondaryKey)
		s.PlaintextGossip = c.Node.Gossip.AcceptPlaintext
	}
	return s
}
