package process

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Check returns the error with which a process would refuse these settings or the files that they name. It does
// not look at the data directory, changes nothing, and connects to nothing.
func (c *Config) Check() error {
	if err := c.Node.Check(); err != nil {
		return err
	}
	if err := c.account().Validate(); err != nil {
		return err
	}
	if c.IdentityStore != "" {
		if err := (catalog.IdentityStore{Name: c.IdentityStore}).Validate(); err != nil {
			return err
		}
	}
	if _, err := objstore.Open(c.ObjectStore); err != nil {
		return err
	}
	if err := c.checkAuditLog(); err != nil {
		return err
	}
	if _, err := auth.New(auth.Options{File: c.Credentials, AcceptAny: c.Credentials == "", IsExample: c.IsExampleSecret}); err != nil {
		return err
	}
	if _, err := opsguard.ReadToken(c.MetricsTokenFile); err != nil {
		return err
	}
	for _, d := range c.Destinations.Drivers() {
		if err := d.Check(); err != nil {
			return err
		}
	}
	return nil
}

// checkRestart makes a report unsafe if its node could not start again, or could not rejoin.
func (p *Process) checkRestart(ctx context.Context, report *hosted.StopReport) {
	s := p.Status(ctx)
	for _, problem := range s.CertificateProblems {
		if problem.PreventsRestart(report.Node) {
			report.Verdict, report.Certificates = hosted.Unsafe, append(report.Certificates, problem.String())
		}
	}
	if !slices.ContainsFunc(s.Nodes, func(n status.Node) bool { return n.ID == report.Node && n.Reachable }) {
		return
	}
	switch fails, err := service.Use[*admin.NextStartChecker](&p.env).Fails(ctx, report.Node); {
	case fails:
		report.Verdict, report.NextStart = hosted.Unsafe, "it would refuse its settings or one of their files; its log has the error"
	case err != nil:
		report.NextStart = "its settings and files could not be checked: " + err.Error()
		if report.Verdict == hosted.Safe {
			report.Verdict = hosted.Unknown
		}
	}
}
