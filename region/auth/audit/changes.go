package audit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ChangesSuffix is appended to the name of the file that keeps a copy of the changes.
const ChangesSuffix = ".changes"

// maxChangesBytes bounds that file, because trimming reads all of it while other events wait.
const maxChangesBytes = 16 << 20

// readPrefixes start the names of the API operations and operators' requests that change nothing.
var readPrefixes = []string{"Describe", "Get", "List", "Query", "Scan", "Search", "BatchGet", "TransactGet", "GET ", "HEAD "}

// isChange reports whether e is a change, or a known caller's attempt at one: a call that timed out may have taken
// effect. An operation that is not known to be a read counts as a change.
func (e *Event) isChange() bool {
	isRead := slices.ContainsFunc(readPrefixes, func(prefix string) bool { return strings.HasPrefix(e.Operation, prefix) })
	return !isRead && (e.Outcome == success || e.Principal != "" && e.Principal != various)
}

// share names a group of events with an equal claim to the file of changes. It omits what a caller can vary at
// will: the name of a session, the resource, the arguments in a path, and the kind of a failure.
type share struct{ caller, operation string }

func (e *Event) share() share {
	s := share{caller: e.Principal}
	if before, session, ok := strings.Cut(e.Principal, ":assumed-role/"); ok {
		role, _, _ := strings.Cut(session, "/")
		s.caller = before + ":assumed-role/" + role
	}
	if e.Outcome == success {
		s.operation = e.Operation
		if _, path, ok := strings.Cut(e.Operation, " /"); ok {
			s.operation = path[:strings.IndexAny(path+"/", "/?")]
		}
	}
	return s
}

// keepChangeLocked copies a line to the file of changes, if rotation will delete it from the log.
func (l *Log) keepChangeLocked(line []byte) {
	f, ok := l.mu.to.(*os.File)
	if !ok || l.mu.changesLimit == 0 {
		return
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		return
	}
	name, err := filepath.EvalSymlinks(l.name)
	if errors.Is(err, fs.ErrNotExist) { // another program has moved the log
		name, err = l.name, nil
	}
	if err == nil {
		err = appendChange(name+ChangesSuffix, line, l.mu.changesLimit)
	}
	if err != nil && !l.mu.changesFailing {
		l.logger.Error("failed to copy a change from the audit log; changes are kept only as long as other events", "file", l.name+ChangesSuffix, "error", err)
	}
	l.mu.changesFailing = err != nil
}

// appendChange opens the file for each line: changes are rare, and the file may be moved without a signal.
func appendChange(name string, line []byte, limit int64) error {
	if info, err := os.Stat(name); err == nil && info.Size()+int64(len(line)) >= limit {
		if err := trim(name, limit/2); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if isTorn(f) {
		line = append([]byte{'\n'}, line...)
	}
	_, err = f.Write(line)
	return errors.Join(err, f.Close())
}

// trim atomically replaces a file with at most size bytes of its lines.
func trim(name string, size int64) error {
	f, err := os.OpenFile(name+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // it is gone after a success
	text, err := os.ReadFile(name)
	if err == nil {
		_, err = f.Write(fairShares(text, size))
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), name)
}

// fairShares returns at most size bytes of lines, in their order. It drops the oldest lines of the largest shares, so
// a caller who repeats a call displaces its own records of that call first.
func fairShares(text []byte, size int64) []byte {
	lines := slices.Collect(bytes.Lines(text))
	// depth is the size of a line and of the newer ones in its share.
	depth, order, sizes := make([]int, len(lines)), make([]int, 0, len(lines)), map[share]int{}
	for i, line := range slices.Backward(lines) {
		var e Event
		_ = json.Unmarshal(line, &e) // torn lines form a share of their own
		s := e.share()
		sizes[s] += len(line)
		depth[i], order = sizes[s], append(order, i)
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(depth[a], depth[b]) })
	for _, i := range order {
		if size -= int64(len(lines[i])); size < 0 {
			lines[i] = nil
		}
	}
	return bytes.Join(lines, nil)
}
