package process_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
)

// loopbackPipes is pipes whose callers count as local.
type loopbackPipes struct{ *pipes }

func (l loopbackPipes) Accept() (net.Conn, error) {
	c, err := l.pipes.Accept()
	return loopbackConn{c}, err
}

type loopbackConn struct{ net.Conn }

func (loopbackConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// slowVerify takes ten minutes, which is beyond all of the server's timeouts.
func slowVerify(running *atomic.Bool) admin.VerifyFunc {
	return func(ctx context.Context, table string, progress func(integrity.Verification)) (v integrity.Verification, _ error) {
		if table == "absent" {
			return v, storage.Errorf(storage.ResourceNotFound, "table absent not found")
		}
		running.Store(true)
		defer running.Store(false)
		for v.Groups = 600; v.GroupsCompared < v.Groups && ctx.Err() == nil; v.GroupsCompared++ {
			progress(v)
			time.Sleep(time.Second)
		}
		return v, nil
	}
}

func TestVerifyRoute(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	store := apitest.New(t)
	synctest.Test(t, func(t *testing.T) {
		log, err := audit.Open(name, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		var running atomic.Bool
		port := newPipes()
		s := startServer(t, process.ServerOptions{
			Options: admin.Options{Region: apitest.Region, Tables: store, Audit: log, Verify: slowVerify(&running)},
			API:     newPipes(), Operations: loopbackPipes{port}, Store: store,
		})
		defer s.Close(context.Background())
		client := port.client(t)
		call := func(url string, status int) io.ReadCloser {
			t.Helper()
			resp, err := client.Post(url, "", nil)
			if err != nil || resp.StatusCode != status {
				t.Fatalf("%s: %v, %v; want status %d", url, resp, err, status)
			}
			return resp.Body
		}
		result := func(body io.ReadCloser) (last admin.VerifyProgress) {
			defer body.Close()
			for lines := json.NewDecoder(body); lines.Decode(&last) == nil; {
			}
			return last
		}

		result(call("http://elsewhere.example/verify", http.StatusForbidden))
		result(call("http://localhost/verify/absent", http.StatusBadRequest))
		first := call("http://localhost/verify/orders", http.StatusOK)
		result(call("http://localhost/verify", http.StatusConflict))
		if last := result(first); !last.Done || last.GroupsCompared != 600 {
			t.Errorf("a long run ends with %+v", last)
		}
		synctest.Wait()
		var outcomes []string
		for _, e := range events(t, name) {
			outcomes = append(outcomes, e.Operation+": "+e.Outcome)
		}
		if !slices.Equal(outcomes, []string{"POST /verify: Forbidden", "POST /verify/absent: Bad Request", "POST /verify/orders: success", "POST /verify: Conflict"}) {
			t.Errorf("audit log: %q", outcomes)
		}

		call("http://localhost/verify", http.StatusOK).Close()
		if time.Sleep(3 * time.Second); running.Load() {
			t.Error("the checks outlive the connection")
		}

		body := call("http://localhost/verify", http.StatusOK)
		s.Drain()
		if last := result(body); last.GroupsCompared > 3 || !slices.Equal(last.Unchecked, []string{"the rest: the node is shutting down"}) {
			t.Errorf("a run during a shutdown ends with %+v", last)
		}
	})
}
