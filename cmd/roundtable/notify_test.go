package main

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// serviceManager receives notifications as systemd does.
type serviceManager struct {
	t    *testing.T
	conn *net.UnixConn
}

// newServiceManager sets NOTIFY_SOCKET, for the test and for the processes that it starts next.
func newServiceManager(t *testing.T) serviceManager {
	dir := must.Get(os.MkdirTemp("", "notify")) // t.TempDir can be too long for a socket
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "socket")
	conn := must.Get(net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"}))
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", socket)
	return serviceManager{t, conn}
}

func (m serviceManager) expect(want string) {
	m.t.Helper()
	must.Succeed(m.t, m.conn.SetReadDeadline(time.Now().Add(2*time.Minute)))
	buffer := make([]byte, 1024)
	n, err := m.conn.Read(buffer)
	if err == nil && string(buffer[:n]) == notifyOpening && want == notifyJoining { // on a slow machine
		n, err = m.conn.Read(buffer)
	}
	if got := string(buffer[:n]); err != nil || got != want {
		m.t.Fatalf("got the notification %q (%v), want %q", got, err, want)
	}
}

// expectNone checks that no notification has been sent, by sending one that must be the next.
func (m serviceManager) expectNone() {
	m.t.Helper()
	must.Succeed(m.t, sendDatagram(m.conn.LocalAddr().String(), "none"))
	m.expect("none")
}

// The manual starts each node only after "systemctl start" has returned for the one before.
func TestNotifyNodesOfNewRegionInTurn(t *testing.T) {
	t.Setenv(asProgram, "1")
	d := must.Get(deployment.New(deployment.Options{Binary: os.Args[0], Folder: t.TempDir()}))
	t.Cleanup(func() { _ = d.Close() })
	var managers []serviceManager
	for _, n := range d.Nodes() {
		for _, earlier := range managers {
			earlier.expectNone()
		}
		m := newServiceManager(t)
		must.Succeed(t, n.Start())
		m.expect("READY=1\nSTATUS=joining the region")
		managers = append(managers, m)
	}
	for _, m := range managers {
		m.expect("STATUS=running")
	}
	must.Succeed(t, d.Nodes()[0].Process().Terminate(t.Context()))
	managers[0].expect("STOPPING=1\nSTATUS=shutting down")
}

func TestNotifyNotReadyAfterFailedStart(t *testing.T) {
	m := newServiceManager(t)
	taken := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer taken.Close()
	cmd, said := program(t, "serve", "--node-id=a", "--region=eu", "--any-credentials", "--data-dir="+t.TempDir(),
		"--api-listen="+taken.Addr().String(), "--peer-listen=127.0.0.1:0", "--gossip-listen=127.0.0.1:0", "--ops-listen=",
		"--peer-advertise=127.0.0.1:7000", "--gossip-advertise=127.0.0.1:7001")
	if err := cmd.Wait(); err == nil || !strings.Contains(said.String(), "--api-listen: ") {
		t.Fatalf("got %v, want an error about the port:\n%s", err, said)
	}
	m.expectNone()
}

func TestNotifyWhileOpening(t *testing.T) {
	m, logger := newServiceManager(t), slog.New(slog.DiscardHandler)
	notifyWhileOpening(logger, time.Hour)()
	m.expectNone()

	defer notifyWhileOpening(logger, 0)()
	m.expect("READY=1\nSTATUS=opening or verifying the data directory")
}

func TestNotifyOnFullDisk(t *testing.T) {
	m := newServiceManager(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s := serveSettings{dataDir: t.TempDir()}
	must.Succeed(t, s.restartWhenSpaceIsFree(ctx, process.Config{Logger: slog.New(slog.DiscardHandler)}, engine.ErrDiskFull))
	m.expect("READY=1\nSTATUS=waiting for disk space")
}

func TestNotifyFailureIsLogged(t *testing.T) {
	for socket, warns := range map[string]bool{"": false, filepath.Join(t.TempDir(), "missing"): true} {
		t.Setenv("NOTIFY_SOCKET", socket)
		var log strings.Builder
		notifySystemd(slog.New(slog.NewTextHandler(&log, nil)), notifyRunning)
		if strings.Contains(log.String(), "failed to notify systemd") != warns {
			t.Errorf("with the socket %q, the log has %q", socket, &log)
		}
	}
}

// unitSetting returns a value of the systemd unit.
func unitSetting(t *testing.T, name string) string {
	t.Helper()
	unit := must.Get(os.ReadFile("../../deploy/systemd/roundtable.service"))
	m := regexp.MustCompile(`(?m)^` + name + `=(.*)`).FindSubmatch(unit)
	if m == nil {
		t.Fatalf("the unit has no %s", name)
	}
	return string(m[1])
}

func TestUnitWaitsForNotification(t *testing.T) {
	if got := unitSetting(t, "Type"); got != "notify" {
		t.Errorf("the unit has the type %s", got)
	}
	if timeout := must.Get(time.ParseDuration(unitSetting(t, "TimeoutStartSec") + "s")); timeout <= keyTimeout+slowStart {
		t.Errorf("the unit waits for %v, but a node may need %v", timeout, keyTimeout+slowStart)
	}
}

func TestUnitReloadsWithOnlyAShell(t *testing.T) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	reload := exec.CommandContext(t.Context(), "/bin/sh", "-c", strings.ReplaceAll(unitSetting(t, "ExecReload"), "$$", "$"))
	reload.Env = []string{"PATH=" + t.TempDir(), "MAINPID=" + strconv.Itoa(os.Getpid())}
	if out, err := reload.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	<-hangups
}
