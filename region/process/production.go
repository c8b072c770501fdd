package process

import "github.com/roundtabledb/roundtable/region/admin/checklist"

func (p *Process) productionSettings() checklist.Settings {
	c := &p.config
	s := checklist.Settings{
		Credentials: p.verifier, IsRefused: c.IsExampleSecret, SecretFiles: c.SecretFiles, CAFile: c.CAFile, Warnings: c.Warnings,
		PeerTLS: c.Node.Peers != nil, PeerTLSOnly: c.Node.Peers.Secure(),
		APITLS: c.Certificate != nil, PlainOperations: c.Operations != nil && !c.OperationsTLS,
		ObjectStore: c.ObjectStore.URL != "" || c.ObjectStore.Backend != nil, AuditLog: c.AuditLog != "",
	}
	if p.audit != nil {
		s.AuditFailure = p.audit.Failure
	}
	if c.Node.Gossip != nil {
		s.GossipKey, s.SecondaryGossipKey = string(c.Node.Gossip.Key), string(c.Node.Gossip.SecondaryKey)
		s.PlaintextGossip = c.Node.Gossip.AcceptPlaintext
	}
	return s
}
