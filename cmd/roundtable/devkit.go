package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cmd/internal/testkit"
)

// runKit is dev with --regions or --isolate-access-keys.
func (s *devSettings) runKit(ctx context.Context, cmd *cobra.Command) error {
	o, err := s.kitOptions(cmd)
	if err != nil {
		return err
	}
	keepPrivate()
	begin := time.Now()
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	o.Fatal, o.Prepare = fail, s.load.prepare()
	kit, err := testkit.Start(running, o)
	if ctx.Err() != nil && err != nil {
		return nil // it was stopped while it started
	}
	if listen, ok := errors.AsType[*net.OpError](err); ok && listen.Op == "listen" {
		return errors.New(err.Error() + ": choose another --port or --listen")
	}
	if err != nil {
		return inUse(err, o.Dir, "or choose another --data directory")
	}
	endAfter(ctx, devDrain+closeTimeout, o.Logger)
	if len(o.Regions) == 0 {
		s.welcome(kit.Addr(), time.Since(begin), o.Dir)
	} else if err := json.NewEncoder(cmd.OutOrStdout()).Encode(kit.Endpoints()); err != nil {
		return errors.Join(err, kit.Close())
	}
	<-running.Done()
	if ctx.Err() == nil {
		err = context.Cause(running)
	}
	return errors.Join(err, kit.Close())
}

func (s *devSettings) kitOptions(cmd *cobra.Command) (o testkit.Options, err error) {
	o = testkit.Options{
		Regions: splitList(s.regions...), DefaultRegion: s.region, IsolateKeys: s.isolate, RemoteOperators: s.remoteOperators,
		ObjectStore: s.store, MaxConns: maxConnections(1024), Configure: s.configure,
	}
	switch given := cmd.Flags().Changed; {
	case !given("regions"):
		o.Dir, err = s.directory()
	case len(o.Regions) == 0:
		err = errors.New("--regions needs at least one name, such as us-east-1,eu-west-1")
	case s.data != "" && !s.inMemory:
		err = errors.New("--regions keeps data in memory only: remove --data or -dbPath")
	case given("region") && s.region != o.Regions[0]:
		err = errors.New("specify --region or --regions, not both")
	case !given("port") && !s.local:
		s.port = 0
	}
	if err != nil {
		return o, err
	}
	if o.Address, err = s.address(); err != nil {
		return o, err
	}
	if o.Faults, err = s.faultOptions(); err != nil {
		return o, err
	}
	if len(o.Regions) > 0 && !cmd.Flags().Changed("log-level") {
		s.logLevel = "error" // every cut would cause warnings
	}
	o.Logger, err = newLogger(s.logLevel, "text")
	return o, err
}
