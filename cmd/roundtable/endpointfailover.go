package main

import (
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
)

// These list the operations ports and the API ports of a region's nodes. ROUNDTABLE_ENDPOINT stays
// one URL, for scripts.
const (
	failoverVariable    = "ROUNDTABLE_FAILOVER_ENDPOINTS"
	failoverAPIVariable = "ROUNDTABLE_FAILOVER_ENDPOINT_URLS"
)

// failoverAnnotation marks a command whose endpoint was not typed, and which any node can serve.
const failoverAnnotation = "failover"

// allowFailover enables failOver for a command that is not about the node that it asks. Call it before
// declareEndpoint, whose alias sets flags from the environment.
func allowFailover(cmd *cobra.Command) {
	afterParse(cmd, func() error {
		if cmd.Flags().Changed("endpoint") || cmd.Flags().Changed("endpoint-url") {
			return nil
		}
		if cmd.Annotations == nil {
			cmd.Annotations = map[string]string{}
		}
		cmd.Annotations[failoverAnnotation] = "true"
		return nil
	})
}

// failOver replaces the endpoint in a flag if its node is out of service. It does so before the command's
// first request, so none is ever repeated.
func failOver(cmd *cobra.Command, flag, listVariable string) error {
	value, ok := cmd.Flag(flag).Value.(endpointValue)
	if !ok || cmd.Annotations[failoverAnnotation] == "" {
		return nil
	}
	current, set := value.String(), value.Set
	if list, ok := value.Value.(pflag.SliceValue); ok {
		current, set = strings.Join(list.GetSlice(), ","), func(e string) error { return list.Replace([]string{e}) }
	}
	// A list that begins elsewhere may be left over from the profile of another region.
	endpoints := splitList(os.Getenv(listVariable))
	if len(endpoints) < 2 || endpoints[0] != current {
		return nil
	}
	for _, endpoint := range endpoints {
		if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("%s: %q is not an http or https URL", listVariable, endpoint)
		}
	}
	// Unlike /healthz, these fail while a node opens its files. Unlike /status, they ask no other node.
	fallbackPath := "/metrics"
	if listVariable == failoverAPIVariable {
		fallbackPath = "/"
	}
	chosen, skipped := operations.Choose(cmd.Context(), endpoints, fallbackPath)
	if skipped == nil {
		return nil
	}
	cmd.PrintErrf("roundtable: using %s, because %s is out of service: %s\n", chosen, current, oneLine(skipped.Error()))
	return set(chosen)
}
