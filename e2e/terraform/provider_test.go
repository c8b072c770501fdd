package terraform_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

var providerSocket = regexp.MustCompile(`"Network":"unix","String":"([^"]+)"`)

// startProvider runs the AWS provider, with only the given environment, until the test ends.
// It returns the variable that makes OpenTofu use this process.
func startProvider(t *testing.T, program string, env []string) string {
	// The path of t.TempDir can be too long for a Unix socket.
	dir, err := os.MkdirTemp("", "provider")
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	args := slices.Concat([]string{"-i", "TMPDIR=" + dir, "TF_LOG_SDK=off", "TF_LOG_PROVIDER_AWS=off"}, env, []string{program, "-debug"})
	p, err := local.Start("the AWS provider", "", "env", args...)
	check(t, err)
	t.Cleanup(func() {
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Logf("the provider's last output:\n%s", p.Tail(40))
		}
	})

	var socket []string
	eventually(t, "the provider to start", func(context.Context) error {
		if socket = providerSocket.FindStringSubmatch(p.Output()); socket == nil {
			return fmt.Errorf("no address in %q", p.Output())
		}
		return nil
	})
	return fmt.Sprintf(`TF_REATTACH_PROVIDERS={"registry.opentofu.org/hashicorp/aws":
		{"Protocol":"grpc","ProtocolVersion":5,"Pid":%d,"Test":true,"Addr":{"Network":"tcp","String":%q}}}`, p.ID(), startProxy(t, socket[1]))
}

// startProxy forwards calls to the provider, and returns its own address. It caches the answers to
// the two calls that depend only on their request: the schema, and the validation of the provider
// block. Each takes the provider about two seconds of CPU, and one command makes up to five.
func startProxy(t *testing.T, socket string) string {
	const service = "/tfplugin5.Provider/"
	provider, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(256<<20)))
	check(t, err)
	t.Cleanup(func() { _ = provider.Close() })

	var cache sync.Map
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		if !strings.HasPrefix(method, service) {
			return status.Error(codes.Unimplemented, method) // optional streams, such as the provider's output
		}
		// Empty keeps any message as unknown fields.
		request, response := new(emptypb.Empty), new(emptypb.Empty)
		if err := stream.RecvMsg(request); err != nil {
			return err
		}
		key := method + string(request.ProtoReflect().GetUnknown())
		if cached, ok := cache.Load(key); ok {
			return stream.SendMsg(cached)
		}
		if err := provider.Invoke(stream.Context(), method, request, response); err != nil {
			return err
		}
		if method == service+"GetSchema" || method == service+"PrepareProviderConfig" {
			cache.Store(key, response)
		}
		return stream.SendMsg(response)
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	go func() { _ = server.Serve(listener) }() // a failure shows in OpenTofu's
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}
