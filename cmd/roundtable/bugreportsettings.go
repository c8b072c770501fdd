package main

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/roundtabledb/roundtable/region/process"
)

// reportedText lists the settings of free text that a bug report shows, without the credentials
// of any URL. Destinations list their own. All others count as secrets, so a new one cannot leak.
var reportedText = strings.Fields(`
	config node-id region regions zone kubernetes-node cluster account-id account-id-aliases data data-dir log-level log-format trial throttling
	listen api-listen routing-listen peer-listen peer-advertise gossip-listen gossip-advertise ops-listen console-url seeds remotes inbound-remotes takeover-after
	credentials audit-log encryption-key-file tls-ca tls-cert tls-key api-tls-cert api-tls-key partition-bytes snapshot-bandwidth
	object-store object-store-endpoint object-store-region object-store-buckets object-store-verify-bandwidth
	load metrics-token-file cors proxy-protocol-from`)

var reportedTypes = []string{"bool", "int", "int64", "uint64", "float64", "duration"}

// reportSettings gives a process its settings for bug reports. flags may be nil.
func reportSettings(c *process.Config, flags *pflag.FlagSet) {
	c.Settings, c.SecretSettings = map[string][]string{}, map[string][]string{}
	if flags == nil {
		return
	}
	reported := slices.Clone(reportedText)
	for _, d := range destinationDrivers {
		reported = append(reported, strings.Fields(d.Flags.Reported)...)
	}
	flags.VisitAll(func(f *pflag.Flag) {
		switch values := flagValues(f); {
		case f.Name == "help":
		case !f.Changed, slices.Contains(reportedTypes, f.Value.Type()), slices.Contains(reported, f.Name):
			c.Settings[f.Name] = values
		default:
			c.SecretSettings[f.Name] = values
		}
	})
}

func flagValues(f *pflag.Flag) []string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}

// reportSettings includes the values that the node has detected.
func (s *serveSettings) reportSettings(c *process.Config) {
	reportSettings(c, s.parsed)
	for name, value := range map[string]string{
		"memory-mb": strconv.FormatInt(s.memoryMB, 10), "zone": s.zone, "peer-advertise": c.Node.Address, "gossip-advertise": c.Node.Gossip.Advertise,
	} {
		c.Settings[name] = []string{value}
	}
}
