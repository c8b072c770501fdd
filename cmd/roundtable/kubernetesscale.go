package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/spf13/cobra"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/auth"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

// scaleDown is a StatefulSet that is about to shrink to a number of replicas.
type scaleDown struct {
	namespace, statefulSet string
	replicas               int
}

var (
	errDrainUnknown = errors.New("cannot tell whether the others are drained")
	errStatusDenied = errors.New("the region accepts no key of the credentials file")
)

// checkScaleDownCommand is the Helm chart's hook before an upgrade or a rollback.
func checkScaleDownCommand() *cobra.Command {
	var keyFile string
	var wait time.Duration
	var allowUnreachable bool
	var s scaleDown
	cmd := &cobra.Command{
		Use:    "check-scale-down",
		Short:  "Exit 0 if the pods that a StatefulSet would lose are drained",
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	cmd.Flags().StringVar(&s.namespace, "namespace", "default", "namespace of the StatefulSet")
	cmd.Flags().StringVar(&s.statefulSet, "statefulset", "", "name of the StatefulSet")
	cmd.Flags().StringVar(&keyFile, "credentials", "", "the nodes' credentials file, with whose keys the request is signed")
	cmd.Flags().IntVar(&s.replicas, "replicas", 0, "number of pods that remain")
	cmd.Flags().DurationVar(&wait, "timeout", 30*time.Second, "how long to wait for the region's status")
	cmd.Flags().BoolVar(&allowUnreachable, "allow-unreachable", false, "warn and exit 0 if the region does not report its status in time")
	return operatorCommand(cmd, func(endpoint string, _ []string) error {
		if s.statefulSet == "" || s.replicas < 1 {
			return errors.New("--statefulset and --replicas are required")
		}
		err := s.check(cmd.Context(), endpoint, keyFile, wait)
		if name, wrong := errors.AsType[x509.HostnameError](err); wrong { // the region is up, and may not be drained
			return fmt.Errorf("refusing to scale down to %d nodes: %w. Set tls.serverName to a name in the certificate of tls.clients", s.replicas, name)
		}
		if errors.Is(err, errDrainUnknown) {
			if allowUnreachable && !errors.Is(err, errStatusDenied) && cmd.Context().Err() == nil {
				return cli.PrintOutcome(cmd, cli.Object{"replicas": s.replicas, "unverified": err.Error()},
					"warning: accepting %s without verification: %v", plural(s.replicas, "node"), err)
			}
			return fmt.Errorf("refusing to scale down to %d nodes: %w. "+
				"If you know that they are, repeat the Helm command with --no-hooks", s.replicas, err)
		}
		if err != nil {
			return err
		}
		return cli.PrintOutcome(cmd, cli.Object{"replicas": s.replicas}, "all data is on the %s that remain", plural(s.replicas, "node"))
	})
}

func (s scaleDown) check(ctx context.Context, endpoint, keyFile string, wait time.Duration) error {
	status, err := awaitRegionStatus(ctx, endpoint, keyFile, wait)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", errDrainUnknown, endpoint, err)
	}
	kubectl := "kubectl --namespace " + s.namespace
	exec := kubectl + " exec " + s.statefulSet + "-0 -- /roundtable node "
	var drain, remove []string
	for _, n := range status.Nodes {
		if !s.loses(n) {
			continue
		}
		if !drained(n) {
			drain = append(drain, exec+"drain "+string(n.ID))
		}
		remove = append(remove, exec+"remove "+string(n.ID), kubectl+" delete pvc data-"+string(n.ID))
	}
	if len(drain) > 0 {
		// Helm prints a hook's log as one quoted line.
		return fmt.Errorf("refusing to scale down to %d nodes without a drain: partitions would lose peers. "+
			"1. Move the data to the remaining nodes: %s. 2. Repeat the Helm command. 3. Remove the nodes and their volumes: %s",
			s.replicas, strings.Join(drain, "; "), strings.Join(remove, "; "))
	}
	return nil
}

// loses reports whether scaling down deletes a node's pod.
func (s scaleDown) loses(n status.Node) bool {
	suffix, ours := strings.CutPrefix(string(n.ID), s.statefulSet+"-")
	ordinal, err := strconv.Atoi(suffix)
	return ours && err == nil && ordinal >= s.replicas
}

// drained requires the mark as well as an empty node, which could otherwise get a peer at any time.
func drained(n status.Node) bool {
	why := catalog.Leaving(n.Leaving)
	return (why == catalog.Drained || why == catalog.Removed) && n.Assigned == 0 && len(n.Peers) == 0
}

// awaitRegionStatus retries until a node that has joined the region responds.
func awaitRegionStatus(ctx context.Context, endpoint, keyFile string, wait time.Duration) (regionstatus.Status, error) {
	for giveUp := time.Now().Add(wait); ; {
		s, err := statusWithKeyFile(ctx, endpoint, keyFile)
		if err == nil && (s.Waiting != "" || len(s.Nodes) == 0) {
			err = fmt.Errorf("node %s has not joined the region: %s", s.Node, s.Waiting)
		}
		if err == nil || time.Now().After(giveUp) || !loop.Sleep(ctx, time.Second) {
			return s, err
		}
	}
}

// statusWithKeyFile tries each key of a credentials file, because the nodes may not have loaded the newest
// ones. It asks even if the file is unreadable, to tell a region that refuses from one that is not there.
func statusWithKeyFile(ctx context.Context, endpoint, keyFile string) (s regionstatus.Status, err error) {
	var keys auth.Keys
	text, unreadable := os.ReadFile(keyFile)
	if unreadable == nil {
		keys, _, unreadable = auth.ParseKeys(text)
	}
	if unreadable != nil {
		keys = auth.Keys{"": {}}
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		key := credentials.NewStaticCredentialsProvider(id, keys[id].Secret, keys[id].SessionToken)
		s, err = operations.Status(operations.WithCredentials(ctx, key), endpoint)
		if refusal, ok := errors.AsType[*operations.Refusal](err); !ok || !refusal.Denied() {
			return s, operations.Explain(err)
		}
	}
	return s, fmt.Errorf("%w: %w", errStatusDenied, cmp.Or(unreadable, err))
}
