package servers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// PostgresServer is a PostgreSQL cluster. Its data survives Kill.
type PostgresServer struct {
	*server
	// URL connects as the superuser, and contains Password.
	URL, Password string
}

// Postgres starts a server for a test. It does not fsync, which loses nothing when processes are killed.
func Postgres(t testing.TB) *PostgresServer {
	t.Helper()
	s, err := StartPostgres(t.Context(), "fsync=off", "shared_buffers=32MB")
	tie(t, s, err)
	return s
}

// StartPostgres creates and starts a cluster. Settings have the form name=value.
func StartPostgres(ctx context.Context, settings ...string) (*PostgresServer, error) {
	bin, err := postgresDir()
	if err != nil {
		return nil, err
	}
	return StartPostgresFrom(ctx, bin, settings...)
}

// StartPostgresFrom is StartPostgres with the programs in the directory bin.
func StartPostgresFrom(ctx context.Context, bin string, settings ...string) (*PostgresServer, error) {
	base, err := newServer("postgres")
	if err != nil {
		return nil, err
	}
	s := &PostgresServer{server: base, Password: rand.Text()}
	s.URL = fmt.Sprintf("postgres://roundtable:%s@%s/postgres?sslmode=disable", s.Password, s.address)
	s.ready = s.connect
	if err = s.create(ctx, bin, settings); err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func postgresDir() (string, error) {
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	for _, name := range append(debian, "initdb") {
		if path, err := exec.LookPath(name); err == nil {
			return filepath.Dir(path), nil
		}
	}
	return "", fmt.Errorf("PostgreSQL is %w", ErrNotInstalled)
}

func (s *PostgresServer) create(ctx context.Context, bin string, settings []string) error {
	data, passwordFile := filepath.Join(s.dir, "data"), filepath.Join(s.dir, "password")
	if err := os.WriteFile(passwordFile, []byte(s.Password), 0o644); err != nil { // the directory is private
		return err
	}
	prefix, err := unprivileged(s.dir)
	if err != nil {
		return err
	}
	initdb := slices.Concat(prefix, []string{
		filepath.Join(bin, "initdb"), "--pgdata", data, "--username", "roundtable", "--pwfile", passwordFile,
		"--auth", "scram-sha-256", "--encoding", "UTF8", "--no-locale", "--no-sync",
	})
	if out, err := exec.CommandContext(ctx, initdb[0], initdb[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	s.command = slices.Concat(prefix, []string{filepath.Join(bin, "postgres"), "-D", data, "-p", s.port()})
	// With mmap, a killed server leaves nothing in /dev/shm.
	fixed := []string{"listen_addresses=127.0.0.1", "unix_socket_directories=", "dynamic_shared_memory_type=mmap"}
	for _, setting := range slices.Concat(settings, fixed) {
		s.command = append(s.command, "-c", setting)
	}
	return nil
}

// unprivileged returns the prefix of a command that runs as the owner of dir. PostgreSQL refuses to
// run as root, so root gives dir to the user nobody.
func unprivileged(dir string) ([]string, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, err := strconv.Atoi(nobody.Uid)
	if err != nil {
		return nil, err
	}
	// Changing the user clears the signal that ends the process with its parent.
	prefix := []string{"setpriv", "--reuid", nobody.Uid, "--regid", nobody.Gid, "--clear-groups", "--pdeathsig", "keep", "env", "--chdir", dir}
	return prefix, os.Chown(dir, uid, -1)
}

func (s *PostgresServer) connect(ctx context.Context) error {
	conn, err := pgconn.Connect(ctx, s.URL)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}

// Close stops the server and deletes its data.
func (s *PostgresServer) Close() error {
	// An immediate shutdown releases the System V segment, which SIGKILL would leave behind.
	if s.running() && syscall.Kill(s.process.ID(), syscall.SIGQUIT) == nil {
		select {
		case <-s.process.Done():
		case <-time.After(10 * time.Second):
		}
	}
	return s.server.Close()
}
