//go:build unix

package compose

import (
	"os"
	"os/exec"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// runGuide runs the commands of docs/start/compose.md that set up backups and test a restore.
func (d *deployment) runGuide() {
	d.t.Helper()
	if _, err := exec.LookPath("aws"); err != nil {
		const missing = "the guide needs the AWS CLI: run make setup"
		if os.Getenv("CI") == "true" {
			d.t.Fatal(missing)
		}
		d.t.Log(missing)
		return
	}
	// The guide's commands do not call Compose, so they need no override file.
	d.tutorialShell(os.DevNull)(document.Read(d.t, "../../docs/start/compose.md"))
}
