package sqldb

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// askForPassword acts as a server without TLS, and returns the client's response.
func askForPassword(conn net.Conn) []byte {
	defer conn.Close()
	const sslRequest = 80877103
	message := make([]byte, 4096)
	_, err := conn.Read(message)
	if err == nil && binary.BigEndian.Uint32(message[4:]) == sslRequest {
		_, _ = io.WriteString(conn, "N")
	} else if err == nil {
		_, _ = io.WriteString(conn, "R\x00\x00\x00\x08\x00\x00\x00\x03")
	}
	n, _ := conn.Read(message)
	return message[:n]
}

func TestPasswordNeedsVerifiedTLS(t *testing.T) {
	t.Setenv("PGPASSWORD", "hunter2")
	t.Setenv("PGSSLMODE", "disable")
	for url, wantSent := range map[string]bool{"postgres://u@db/d": false, "redshift://u@db/d": false, "postgres://u@db/d?sslmode=disable": true, "postgres://u@localhost/d": true} {
		e := must.Get(ParseEndpoint(url))
		config, heard := must.Get(e.config()), make(chan []byte, 1)
		config.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
		config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() { heard <- askForPassword(server) }()
			return client, nil
		}
		_, err := e.connect(t.Context(), config)
		if sent := bytes.Contains(<-heard, []byte("hunter2")); sent != wantSent || strings.Contains(fmt.Sprint(err), "sslrootcert=FILE") == wantSent {
			t.Errorf("%s: the password was sent: %t; error: %v", url, sent, err)
		}
	}
}
