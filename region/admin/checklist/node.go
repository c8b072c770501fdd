package checklist

import (
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/region/auth"
)

// Settings describe how a node is configured.
type Settings struct {
	Credentials                   *auth.Verifier
	GossipKey, SecondaryGossipKey string
	// PlaintextGossip is set if the node accepts gossip without a key, although it has one.
	PlaintextGossip bool
	// IsRefused is the auth.Options.IsExample of Credentials.
	IsRefused func(secret string) bool
	// SecretFiles are paths by the name of their setting.
	SecretFiles map[string]string
	// CAFile is the path of the CA's certificate.
	CAFile string
	// Warnings are the likely mistakes in the settings, which the node has logged.
	Warnings []string
	// PeerTLSOnly is set if the node has mTLS and refuses peers without it.
	PeerTLS, PeerTLSOnly    bool
	APITLS, PlainOperations bool
	ObjectStore, AuditLog   bool
	// AuditFailure, if not nil, returns why the last audit event was lost.
	AuditFailure func() error
}

// check returns the findings of one node.
func (s *Settings) check(encryptedAtRest bool) []Finding {
	f := s.exposedSecrets()
	f.addIf(!s.ObjectStore, "object-store", "there is no object store, so no table can be backed up",
		"set object-store to a bucket or a shared folder that outlives the region")
	f.addIf(!encryptedAtRest, "encryption-at-rest", "the data directory is not encrypted",
		"set encryption-key-file, and rebuild one node at a time as docs/operate/encryption.md describes")
	f.addIf(!s.PeerTLS, "peer-tls", "the peer port has no mTLS, so anyone who can connect has full access",
		"set tls-ca, tls-cert and tls-key, with tls-mixed during the rolling restart; see roundtable cert --help")
	f.addIf(s.PeerTLS && !s.PeerTLSOnly, "peer-tls", "tls-mixed is on, so the peer port still accepts plaintext",
		"remove tls-mixed and insecure-peers once all nodes of all regions have certificates")
	f.addIf(s.GossipKey == "", "gossip-key", "gossip is not encrypted", newGossipKey)
	f.addIf(s.GossipKey != "" && s.PlaintextGossip, "gossip-key", "gossip-secondary-key is none, so the node still accepts plaintext gossip",
		"remove gossip-secondary-key once all nodes have gossip-key")
	f.addIf(!s.APITLS, "api-tls", "the API port has no TLS", "set api-tls-cert and api-tls-key")
	f.addIf(s.PlainOperations, "ops-tls", "the operations port has no TLS", "set ops-tls: true, and use https for health checks and Prometheus")
	f.addIf(!s.AuditLog, "audit-log", "there is no audit log", "set audit-log to a file, and collect it")

	review := s.Credentials.Review(IsPublished)
	const usePolicies = "set credentials to a JSON file with least-privilege policies; see docs/operate/access-control.md"
	f.addIf(s.Credentials.AcceptsAny(), "credentials", "the node accepts any credentials", "remove any-credentials, and "+usePolicies)
	f.addIf(review.FullAccess, "credentials", "the credentials file is in INI format, so every key has full access", usePolicies)
	f.addIf(s.isInvalidCredentials(), "credentials",
		"the credentials file is invalid or unreadable, so the node still uses its previous keys, and cannot restart",
		"correct the file or its owner; after SIGHUP, the node's log has the error")
	for _, statement := range review.DeadStatements {
		f.addIf(true, "policy", "a policy can never match: "+statement, "correct or remove the statement in the credentials file")
	}
	for _, warning := range s.Warnings {
		f.addIf(true, "settings", warning, "correct the setting, and restart the node")
	}
	if s.CAFile != "" {
		key := filepath.Join(filepath.Dir(s.CAFile), "ca-key.pem")
		_, err := os.Lstat(key)
		f.addIf(err == nil, "ca-key", "the CA's key is on the node, in "+key, "move it offline: its holder can join the deployment")
	}
	return f
}

// isInvalidCredentials reports whether a node would refuse the file. It hides the error, which may quote
// the file. A missing file is another finding, and a pipe cannot be read again.
func (s *Settings) isInvalidCredentials() bool {
	path := s.SecretFiles["credentials"]
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	account := s.Credentials.Account()
	_, err := auth.New(auth.Options{File: path, Account: account.ID, AccountAliases: account.Aliases, IsExample: s.IsRefused})
	return err != nil
}
