// Package testkit runs regions for tests inside the calling process: their nodes, the network
// between them, their clock, and the endpoints and routes that control all these.
//
// It serves `roundtable dev`, `roundtable lab` and package roundtabletest. It never exits the
// process or changes its settings.
package testkit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/region/admin/console"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/sts"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	maxRegions = 16
	// defaultMaxNodes bounds the memory that isolated access keys take.
	defaultMaxNodes = 128
)

// Options configure a Kit. Fatal and Logger are required.
type Options struct {
	// Regions are the linked regions. Without any, each region that a request is signed for gets
	// an unlinked node, and unsigned requests go to DefaultRegion.
	Regions       []string
	DefaultRegion string
	// IsolateKeys gives each access key its own regions.
	IsolateKeys bool
	// Dir holds the data of unlinked regions. Empty means memory.
	Dir string
	// Address is that of the main endpoint. The default is a free port on loopback. The regions'
	// endpoints are free ports of the same host.
	Address string
	// RemoteOperators lets other machines use the control routes and the operator routes.
	RemoteOperators bool
	// MaxConns bounds the connections of all endpoints together. 0 is no bound.
	MaxConns int
	// ObjectStore is shared by all access keys if it has a URL. Otherwise each has its own.
	ObjectStore objstore.Config
	// Faults configures the faults of each access key's regions. Its Logger defaults to the one below.
	Faults faults.Options
	// Configure may change the configuration of each node.
	Configure func(*process.Config)
	// Prepare, if set, is called with regions that have just started, as after a reset. Their requests wait for it.
	Prepare func(context.Context, *Regions) error
	// Fatal is called when a node has failed for good.
	Fatal  func(error)
	Logger *slog.Logger

	maxNodes int
}

// Endpoints is where clients reach a Kit.
type Endpoints struct {
	// Endpoint routes each request to the region that it is signed for, and serves the control routes.
	Endpoint string           `json:"endpoint"`
	Regions  []RegionEndpoint `json:"regions"`
	Console  string           `json:"console"`
}

// RegionEndpoint serves one region, whichever one a request is signed for.
type RegionEndpoint struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
}

// Kit is a set of endpoints with the deployments behind them. It is safe for concurrent use.
type Kit struct {
	o         Options
	ctx       context.Context
	addr      *net.TCPAddr
	endpoints Endpoints
	servers   []*httpserve.Server
	serving   sync.WaitGroup

	mu          sync.Mutex
	deployments map[string]*deployment
	nodes       int
	closed      bool
}

var regionName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

func checkName(region string) error {
	if !regionName.MatchString(region) {
		return badRequest("invalid region %.80q: use 1 to 63 letters, digits, '.', '_' and '-'", region)
	}
	return nil
}

func (o *Options) complete() error {
	if len(o.Regions) > maxRegions {
		return fmt.Errorf("%d regions are too many: the limit is %d", len(o.Regions), maxRegions)
	}
	if len(o.Regions) > 0 {
		o.DefaultRegion = o.Regions[0]
	}
	for _, name := range append(slices.Clone(o.Regions), o.DefaultRegion) {
		if err := checkName(name); err != nil {
			return err
		}
	}
	o.Faults.Logger = cmp.Or(o.Faults.Logger, o.Logger)
	o.Address, o.maxNodes = cmp.Or(o.Address, anyLocalPort), cmp.Or(o.maxNodes, defaultMaxNodes)
	return checkRegions(o.Regions, o.Regions)
}

// Start returns once the regions are ready. ctx bounds only that. The caller must Close the Kit.
func Start(ctx context.Context, o Options) (*Kit, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	k := &Kit{o: o, ctx: context.WithoutCancel(ctx), deployments: map[string]*deployment{}}
	abort := context.AfterFunc(ctx, func() { _ = k.stopDeployments() })
	defer abort()
	if err := k.listen(); err != nil {
		return nil, errors.Join(err, k.Close())
	}
	if err := k.startDefault(ctx); err != nil {
		return nil, errors.Join(err, k.Close())
	}
	return k, nil
}

// startDefault starts the deployment of unsigned requests, which is the only one unless keys are isolated.
func (k *Kit) startDefault(ctx context.Context) error {
	return k.use(ctx, k.deploymentID(""), func(_ context.Context, d *deployment) error {
		_, err := d.regions(k.o.DefaultRegion)
		return err
	})
}

// listen opens all ports before it serves any, because a handler reads the endpoints.
func (k *Kit) listen() error {
	main, err := net.Listen("tcp", k.o.Address)
	if err != nil {
		return err
	}
	k.addr = main.Addr().(*net.TCPAddr)
	k.endpoints = Endpoints{Endpoint: urlOf(main), Regions: []RegionEndpoint{}, Console: urlOf(main) + console.Path}
	handlers := map[net.Listener]http.HandlerFunc{main: k.serveMain}
	for _, name := range k.o.Regions {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: k.addr.IP, Zone: k.addr.Zone})
		if err != nil {
			for opened := range handlers {
				_ = opened.Close()
			}
			return err
		}
		handlers[l] = func(w http.ResponseWriter, r *http.Request) { k.serveRegion(name, w, r) }
		k.endpoints.Regions = append(k.endpoints.Regions, RegionEndpoint{name, urlOf(l)})
	}
	for l, handler := range handlers {
		s := httpserve.New(&http.Server{
			Handler: handler, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 25 * time.Second, WriteTimeout: 2 * time.Minute,
			IdleTimeout: 5 * time.Minute, MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(k.o.Logger.Handler(), slog.LevelDebug),
		})
		s.MaxConns((k.o.MaxConns + len(handlers) - 1) / len(handlers))
		k.servers = append(k.servers, s)
		k.serving.Go(func() {
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				k.o.Fatal(fmt.Errorf("serve %s: %w", l.Addr(), err))
			}
		})
	}
	return nil
}

func urlOf(l net.Listener) string {
	at := *l.Addr().(*net.TCPAddr)
	if at.IP.IsUnspecified() {
		at.IP = net.IPv4(127, 0, 0, 1)
	}
	return "http://" + at.String()
}

// Addr returns the address of the main endpoint.
func (k *Kit) Addr() *net.TCPAddr { return k.addr }

// Endpoints returns the endpoints. They stay the same across resets.
func (k *Kit) Endpoints() Endpoints { return k.endpoints }

// serveMain does not route over the links, so that a cut leaves every region reachable.
func (k *Kit) serveMain(w http.ResponseWriter, r *http.Request) {
	if isControl(r) {
		k.serveControl(w, r)
		return
	}
	region := cmp.Or(auth.SignedRegion(r), k.o.DefaultRegion)
	var err error
	switch len(k.o.Regions) {
	case 0:
		err = checkName(region)
	case 1:
		region = k.o.DefaultRegion
	default:
		// Clients sign for us-east-1 what they send to IAM, and often to STS, whichever region they use.
		if err = checkRegions(k.o.Regions, []string{region}); err != nil && sts.IsFor(r) {
			region, err = k.o.DefaultRegion, nil
		}
	}
	if err != nil {
		refuse(w, r, fmt.Errorf("the request is signed for an %w", err))
		return
	}
	k.serveRegion(region, w, r)
}

func (k *Kit) serveRegion(region string, w http.ResponseWriter, r *http.Request) {
	err := k.use(r.Context(), k.deploymentID(auth.SignedAccessKey(r)), func(ctx context.Context, d *deployment) error {
		regions, err := d.regions(region)
		if err == nil {
			regions.Process(region).Handler().ServeHTTP(w, r.WithContext(ctx))
		}
		return err
	})
	if err != nil {
		refuse(w, r, err)
	}
}

// refuse responds to an API request with an error that SDKs show, and retry only if that may help.
func refuse(w http.ResponseWriter, r *http.Request, err error) {
	x := &awsjson.Exception{Status: http.StatusServiceUnavailable, Name: "ServiceUnavailable", Message: strings.ReplaceAll(err.Error(), "\n", "; ")}
	if statusOf(err) == http.StatusBadRequest {
		x.Status, x.Name = http.StatusBadRequest, "ValidationException"
	}
	defer awsjson.SkipBody(w, r)()
	routing.WriteException(w, r, x)
}

// stopDeployments stops all nodes for good, and keeps their files.
func (k *Kit) stopDeployments() error {
	k.mu.Lock()
	k.closed = true
	all := slices.Collect(maps.Values(k.deployments))
	k.mu.Unlock()
	return errors.Join(loop.Map(all, func(d *deployment) error { return d.stop(false) })...)
}

// Close ends the requests in progress, stops all nodes and waits for their goroutines.
func (k *Kit) Close() error {
	// Both at once: nodes wait for requests that are stuck on a connection, and servers for those
	// that wait for a node to start.
	var closing sync.WaitGroup
	for _, s := range k.servers {
		closing.Go(func() { _ = s.Close() }) // the error is a listener's
	}
	err := k.stopDeployments()
	closing.Wait()
	k.serving.Wait()
	return err
}
