package httpserve

import (
	"io"
	"net"
	"net/http"
	"testing"
)

func TestDisconnected(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	ctx := &requestContext{scope: scope{Context: t.Context()}, conn: &conn{server: new(Server), rwc: server, template: new(http.Request)}}
	if _, err := io.WriteString(client, "POST"); err != nil || Disconnected(ctx) {
		t.Errorf("a client that sends its next request counts as disconnected (error: %v)", err)
	}
	client.Close()
	if _, err := io.ReadAll(server); err != nil || !Disconnected(ctx) {
		t.Errorf("the disconnect was not detected (error: %v)", err)
	}
}
