package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cmd/internal/migrate"
	"github.com/roundtabledb/roundtable/cmd/internal/project"
	"github.com/roundtabledb/roundtable/cmd/internal/testkit"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// devLoad is the flag --load of dev.
type devLoad struct {
	paths, parameters []string
	// content is nil without the flag.
	content *migrate.Load
}

func parameterFlag(f *pflag.FlagSet, parameters *[]string) {
	f.StringArrayVar(parameters, "parameter", nil, "NAME=VALUE for a parameter of a template or a variable of serverless.yml; repeatable")
}

func (l *devLoad) flags(f *pflag.FlagSet) {
	f.StringArrayVar(&l.paths, "load", nil, "create the tables and items of this template, model, seed file or folder before reporting ready; TABLE=PATH names a seed's table; repeatable")
	parameterFlag(f, &l.parameters)
}

// readLoad checks all files before a node opens its data.
func (s *devSettings) readLoad(ctx context.Context) (err error) {
	l := &s.load
	if len(l.paths) == 0 && len(l.parameters) > 0 {
		return errors.New("--parameter needs --load")
	} else if len(l.paths) == 0 {
		return nil
	}
	o := project.Options{Region: append(splitList(s.regions...), s.region)[0], Account: s.account.id}
	if o.Parameters, err = project.ParseParameters(l.parameters); err != nil {
		return err
	}
	l.content, err = migrate.ReadLoad(ctx, l.paths, o, migrate.NewConsole(os.Stderr))
	if err == nil && !s.inMemory && len(s.regions) == 0 {
		err = s.dryRunLoad(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\nnothing was loaded", err)
	}
	return nil
}

// dryRunLoad creates the tables on a node in memory. Only a node knows all rules for a definition, and
// the data directory must not get the first tables of a project if a later one is refused.
func (s *devSettings) dryRunLoad(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	regions, err := testkit.StartRegions(ctx, []string{s.region}, "", func(c *process.Config) error {
		c.Logger, c.Node.Fatal, c.Account = slog.New(slog.DiscardHandler), fail, s.account.id
		c.ObjectStore = objstore.Config{Backend: objstore.NewMemory()}
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(s.load.content.WithoutItems().Apply(ctx, regionClients(regions), migrate.NewConsole(io.Discard)), regions.Close())
}

func regionClients(r *testkit.Regions) migrate.Target {
	target := migrate.Target{Converge: r.Converge, Dir: r.Dir()}
	for _, name := range r.Names() {
		target.Regions = append(target.Regions, migrate.InProcess(name, r.Process(name).Handler()))
	}
	return target
}

// prepare returns testkit.Options.Prepare. Regions in memory all start alike, so only the first are reported.
func (l *devLoad) prepare() func(context.Context, *testkit.Regions) error {
	if l.content == nil {
		return nil
	}
	var reported atomic.Bool
	return func(ctx context.Context, r *testkit.Regions) error {
		out := io.Writer(os.Stderr)
		if reported.Swap(true) && r.Dir() == "" {
			out = io.Discard
		}
		return l.content.Apply(ctx, regionClients(r), migrate.NewConsole(out))
	}
}

// hold keeps the clients of a single node waiting. Once the node has started, load fills it and lets them in.
func (l *devLoad) hold(c *process.Config) (load func(context.Context, *process.Process) error) {
	if l.content == nil {
		return func(context.Context, *process.Process) error { return nil }
	}
	open := make(chan struct{})
	api := &heldListener{c.API, open, sync.OnceFunc(func() { close(open) })}
	c.API = api
	dir := c.Node.Dir
	return func(ctx context.Context, p *process.Process) error {
		target := migrate.Target{Regions: []*migrate.Client{migrate.InProcess(p.Node().Region(), p.Handler())}, Dir: dir}
		err := l.content.Apply(ctx, target, migrate.NewConsole(os.Stderr))
		if err == nil {
			api.release()
		}
		return err
	}
}

// heldListener leaves connections in the kernel's queue until it is released or closed.
type heldListener struct {
	net.Listener
	open    <-chan struct{}
	release func()
}

func (l *heldListener) Accept() (net.Conn, error) {
	<-l.open
	return l.Listener.Accept()
}

func (l *heldListener) Close() error {
	defer l.release()
	return l.Listener.Close()
}
