package process

import "github.com/roundtabledb/roundtable/region/admin/checklist"

// ProductionReport is the response of GET /production.
type ProductionReport = checklist.Report

// ProductionFinding is an item of the production checklist that is not met.
type ProductionFinding = checklist.Finding

// CheckSecretFiles fails if every user of the machine can read or change one of the files, which are paths by the name of their setting.
func CheckSecretFiles(files map[string]string) error { return checklist.CheckSecretFiles(files) }

// IsExampleSecret reports whether the manual of any release publishes a secret.
func IsExampleSecret(secret string) bool { return checklist.IsPublished(secret) }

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
