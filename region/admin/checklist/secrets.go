package checklist

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/service/problem"
)

// published are the example secrets in the manuals and deployment files of all releases. Never remove
// one: configurations outlive the manual that they were copied from.
var published = []string{
	"replace with 32 random bytes....",
	"32 secret bytes, the same here..",
	"roundtable-demo-gossip-key-00001",
	"0123456789012345",
	"something-long-and-random",
	"something-else-long-and-random",
	"roundtable-demo-secret",
	"at least 32 random letters, which only nodes know",
}

// IsPublished reports whether a secret is an example that anyone can look up.
func IsPublished(secret string) bool { return slices.Contains(published, secret) }

const newGossipKey = "set gossip-key to the output of openssl rand -hex 16, the same on all nodes of the region; see docs/operate/encryption.md"

// CheckSecretFiles fails if every user of the machine can read or change one of the files, which are paths by the name
// of their setting. It leaves a file that cannot be examined to the code that reads it.
func CheckSecretFiles(files map[string]string) error {
	var problems, paths []string
	for _, setting := range slices.Sorted(maps.Keys(files)) {
		if access, _ := accessOfOthers(files[setting]); access != "" {
			problems = append(problems, fmt.Sprintf("%s %s (%s)", access, files[setting], setting))
			paths = append(paths, shellWord(files[setting]))
		}
	}
	if len(paths) == 0 {
		return nil
	}
	return fmt.Errorf("every user of this machine can %s: make the node's user or group the owner, and run: chmod o-rw %s",
		strings.Join(problems, ", and "), strings.Join(paths, " "))
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

// shellWord quotes a path for a shell, if it needs that.
func shellWord(path string) string {
	if plainWord.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// exposedSecrets returns the secrets that are published, or that every user of the machine can access. A node that
// checks credentials has them only if a setting has forced it to start, or if a file's mode has changed since.
func (s *Settings) exposedSecrets() (f findings) {
	const check = "placeholder-secret"
	review := s.Credentials.Review(IsPublished)
	f.addIf(IsPublished(s.GossipKey), check, "gossip-key is a published example", newGossipKey)
	f.addIf(IsPublished(s.SecondaryGossipKey), check, "gossip-secondary-key is a published example", "finish the rotation, and remove the setting")
	f.addIf(len(review.WeakUsers) > 0, check, "the secret access key of "+strings.Join(review.WeakUsers, ", ")+" is a published example",
		"replace it in the credentials file with the output of openssl rand -hex 20")
	for _, key := range s.Credentials.WeakStoredKeys(IsPublished) {
		f.addIf(true, check, "the secret of the stored key "+key+" is a published example", "give the user a new key with the IAM API, and delete this one")
	}
	f.addIf(review.WeakSessionKey, check, "one of the SessionKeys is a published example, so anyone can forge a session of a role",
		"replace it in the credentials file with the output of openssl rand -hex 32")
	for _, setting := range slices.Sorted(maps.Keys(s.SecretFiles)) {
		path := s.SecretFiles[setting]
		access, err := accessOfOthers(path)
		if e, ok := errors.AsType[*fs.PathError](err); ok {
			err = e.Err // the "path" may be a password that was given by mistake
		}
		f.addIf(err != nil, "secret-file", fmt.Sprintf("the file of %s cannot be checked: %v", setting, err),
			"restore the file, because the node needs it to restart")
		f.addIf(access != "", "secret-file", fmt.Sprintf("every user can %s %s (%s)", access, path, setting),
			"run chmod o-rw "+shellWord(path)+", after making the node's user its owner; in Kubernetes, set the volume's defaultMode to 0440")
	}
	return f
}

// problems names no key, because a node of release 1.0 still accepts it.
func (s *Settings) problems(l *problem.List) {
	if s.IsRefused != nil && len(s.Credentials.WeakStoredKeys(s.IsRefused)) > 0 {
		l.Add(problem.StoredKeyRefused, problem.Subject{}, "a stored access key is refused, because its secret is a published example")
	}
	if s.AuditFailure != nil {
		if err := s.AuditFailure(); err != nil {
			l.Add(problem.AuditFailing, problem.Subject{}, "the audit log cannot be written, so its events are lost").Detail(err.Error())
		}
	}
}

// accessOfOthers returns "read" or "change" if every user can do that to a file. Access by the group is
// deliberate: it is how Kubernetes gives a Secret to a container that does not run as root.
func accessOfOthers(path string) (string, error) {
	const read, write, search fs.FileMode = 0o004, 0o002, 0o001
	info, err := os.Stat(path)
	// Windows has no such modes, and reports every file as accessible.
	if err != nil || runtime.GOOS == "windows" || !info.Mode().IsRegular() || info.Mode()&(read|write) == 0 {
		return "", err
	}
	if path, err = filepath.Abs(path); err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return "", err
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if dir, err := os.Stat(path); err != nil || dir.Mode()&search == 0 {
			return "", err
		}
	}
	if info.Mode()&write != 0 {
		return "change", nil
	}
	return "read", nil
}
