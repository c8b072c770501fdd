package main

import (
	"log/slog"
	"net"
	"os"
	"time"
)

// The messages of sd_notify(3) that a node sends.
//
// For systemd, a node is ready once it has its settings, ports and files, or has been opening the files
// for slowStart. It must not wait to serve requests: that needs other nodes, which an operator may
// start only after "systemctl start" has returned. The status line says how far the node is.
const (
	notifyOpening  = "READY=1\nSTATUS=opening or verifying the data directory"
	notifyDiskFull = "READY=1\nSTATUS=waiting for disk space"
	notifyJoining  = "READY=1\nSTATUS=joining the region"
	notifyRunning  = "STATUS=running"
	notifyStopping = "STOPPING=1\nSTATUS=shutting down"
)

const notifyTimeout = 5 * time.Second

// notifySystemd sends a message to the service manager, if there is one. It leaves NOTIFY_SOCKET set,
// because a node that restarts itself needs it again.
func notifySystemd(logger *slog.Logger, message string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	if err := sendDatagram(socket, message); err != nil {
		logger.Warn("failed to notify systemd", "error", err)
	}
}

// notifyWhileOpening reports readiness after a delay, unless opened is called first. No message is sent after opened returns.
func notifyWhileOpening(logger *slog.Logger, delay time.Duration) (opened func()) {
	sent := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		defer close(sent)
		notifySystemd(logger, notifyOpening)
	})
	return func() {
		if !timer.Stop() {
			<-sent
		}
	}
}

func sendDatagram(socket, message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(notifyTimeout)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(message))
	return err
}
