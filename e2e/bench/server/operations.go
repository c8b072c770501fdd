package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// routeTimeout is for the routes that respond at once.
const routeTimeout = 5 * time.Second

func (n *Node) url(address string) string {
	if n.https != nil {
		return "https://" + address
	}
	return "http://" + address
}

// OperationsURL is the URL of the operations port.
func (n *Node) OperationsURL() string { return n.url(n.Operations) }

// Get returns the response of a route on the operations port.
func (n *Node) Get(ctx context.Context, path string, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.OperationsURL()+path, nil)
	if err != nil {
		return nil, err
	}
	// An older release has no key, and needs none.
	if at, err := netip.ParseAddrPort(n.Operations); err == nil {
		path, _ := filepath.Abs(filepath.Join(n.Dir, opsguard.KeyFileName))
		if key, err := opsguard.ReadLocalKey(path, at); err == nil {
			key.Prove(request, nil)
		}
	}
	response, err := cmp.Or(n.https, http.DefaultClient).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %.300s", request.URL, response.Status, body)
	}
	return body, err
}

func (n *Node) ready(ctx context.Context) error {
	_, err := n.Get(ctx, "/readyz", routeTimeout)
	return err
}
