package main

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/auth/audit"
)

const (
	// noAuditLog is the value of --audit-log that turns the log off.
	noAuditLog = "none"
	// defaultAuditLogMB is small because the default log shares the volume of the data.
	defaultAuditLogMB = 64
)

// applySecureDefaults turns on the protections of a node that checks credentials, unless a setting decides otherwise.
func (s *serveSettings) applySecureDefaults(flags *pflag.FlagSet) {
	if s.credentials == "" {
		return
	}
	if s.auditLog == "" {
		s.auditLog = filepath.Join(s.dataDir, audit.DefaultName)
		if !flags.Changed("audit-log-mb") {
			s.auditLogMB = defaultAuditLogMB
		}
	}
	if s.tls.api.Certificate != "" && !flags.Changed("ops-tls") {
		s.tls.operators, s.tls.operatorsByDefault = true, true
	}
}

// isSwitch reports whether a value of --audit-log is meant to turn the log on or off, but would name a file.
func isSwitch(value string) bool {
	return value != noAuditLog && slices.Contains([]string{"on", "off", "true", "false", "yes", "no", noAuditLog}, strings.ToLower(value))
}

// auditLogFile returns the name of the audit log, or "" if there is none.
func (s *serveSettings) auditLogFile() string {
	if s.auditLog == noAuditLog {
		return ""
	}
	return s.auditLog
}

// describeSecureDefaults logs the default that other programs have to follow.
func (s *serveSettings) describeSecureDefaults(logger *slog.Logger) {
	if s.tls.operatorsByDefault && s.opsListen != "" {
		logger.Warn("the operations port uses HTTPS, because the API does: use https for health checks and Prometheus, " +
			"and set ops-tls: true to confirm it, or ops-tls: false for plain HTTP")
	}
}
