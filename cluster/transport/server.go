package transport

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// Server serves the nodes of this and other regions on one port. A connection within a region needs small flow
// control windows and one between regions large ones, but gRPC uses the same windows for all connections of a
// server. So there are two gRPC servers with the same services. A connection goes to the one that matches the
// client's own windows, since the latency is the same in both directions.
//
// A client with another region's certificate goes to a third server, which has only the cross-region services.
type Server struct {
	peers              *certs.Peers
	near, far, foreign *grpc.Server
	stopped            atomic.Bool
}

var _ grpc.ServiceRegistrar = (*Server)(nil)

// NewServer returns a server that authenticates connections with peers. The options apply to cross-region
// connections, where they override ServerOptions.
func NewServer(peers *certs.Peers, far ...grpc.ServerOption) *Server {
	near := append(ServerOptions(), grpc.Creds(certs.Credentials()))
	far = append(slices.Clip(near), far...)
	return &Server{peers: peers, near: grpc.NewServer(near...), far: grpc.NewServer(far...), foreign: grpc.NewServer(far...)}
}

// ForRegions registers services that other regions may use.
func (s *Server) ForRegions() grpc.ServiceRegistrar { return forRegions{s} }

type forRegions struct{ *Server }

func (s forRegions) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.Server.RegisterService(desc, impl)
	s.foreign.RegisterService(desc, impl)
}

// RegisterService implements grpc.ServiceRegistrar, for services that only nodes of the
// same region use.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.near.RegisterService(desc, impl)
	s.far.RegisterService(desc, impl)
}

// Serve accepts connections until the listener fails or Stop is called. After Stop it returns nil.
func (s *Server) Serve(l net.Listener) error {
	sorted := newSorter(l, s.peers)
	var serving sync.WaitGroup
	// All three stop when the sorter does, and the sorter returns the error.
	serving.Go(func() { _ = s.near.Serve(sorted.near) })
	serving.Go(func() { _ = s.far.Serve(sorted.far) })
	serving.Go(func() { _ = s.foreign.Serve(sorted.foreign) })
	err := sorted.run()
	serving.Wait()
	if s.stopped.Load() {
		return nil
	}
	return err
}

// Stop closes the listener and all connections, and waits for their handlers.
func (s *Server) Stop() {
	s.stopped.Store(true)
	s.near.Stop()
	s.far.Stop()
	s.foreign.Stop()
}
