package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// EtcdVersion is the release of the baseline.
const EtcdVersion = "v3.7.5"

const etcdModule = "go.etcd.io/etcd/server/v3"

// buildEtcd builds etcd in a module of its own, because go install refuses its replace directives.
// Go's cache makes all builds but the first quick.
func buildEtcd(ctx context.Context, dir string) (string, error) {
	for _, arguments := range [][]string{
		{"mod", "init", "baseline"},
		{"get", etcdModule + "@" + EtcdVersion},
		{"build", "-trimpath", "-buildvcs=false", "-o", "etcd", etcdModule},
	} {
		cmd := exec.CommandContext(ctx, "go", arguments...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", &MissingError{"etcd", fmt.Errorf("go %s: %w: %s", arguments[0], err, out[max(0, len(out)-300):])}
		}
	}
	return filepath.Abs(filepath.Join(dir, "etcd"))
}
