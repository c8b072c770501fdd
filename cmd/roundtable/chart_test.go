package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

//go:generate go test -run ^TestChartSchema$ . -update-chart

var updateChart = flag.Bool("update-chart", false, "regenerate the settings in the Helm chart's schema")

const chartSchemaFile = "../../deploy/kubernetes/roundtable/values.schema.json"

// chartManaged lists the flags of serve that the chart's settings must not override.
var chartManaged = []string{
	// Set from other values or from the pod.
	"node-id", "region", "zone", "kubernetes-node", "data-dir", "seeds", "expect", "no-bootstrap", "remotes", "memory-mb", "credentials", "gossip-key",
	"gossip-secondary-key", "encryption-key-file", "tls-ca", "tls-cert", "tls-key", "tls-mixed", "api-tls-cert", "api-tls-key",
	"insecure-peers", "insecure-secret-files", "metrics-token-file",
	"object-store", "object-store-endpoint", "object-store-region", "object-store-path-style", "object-store-buckets",
	// Services, probes and the NetworkPolicy depend on the defaults.
	"api-listen", "routing-listen", "peer-listen", "peer-advertise", "gossip-listen", "gossip-advertise", "ops-listen",
	// The preStop hook and the termination grace period depend on these.
	"shutdown-delay", "drain-timeout",
	// Alternatives to what the chart provides.
	"config", "any-credentials", "encryption-key-command",
}

// schemaByType maps pflag's types to JSON Schema.
var schemaByType = map[string]string{
	"bool":        `{"type": "boolean"}`,
	"string":      `{"type": "string"}`,
	"int":         `{"type": "integer", "minimum": 0}`,
	"int64":       `{"type": "integer", "minimum": 0}`,
	"uint64":      `{"type": "integer", "minimum": 0}`,
	"stringSlice": `{"type": "array", "items": {"type": "string"}}`,
	"stringArray": `{"type": "array", "items": {"type": "string"}}`,
	"size":        `{"anyOf": [{"type": "string", "pattern": "` + sizePattern + `"}, {"type": "integer", "minimum": 1000000}, {"const": 0}]}`,
	// Zero is the only duration without a unit, and YAML reads it as a number.
	"duration": `{"anyOf": [{"type": "string", "pattern": "^(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|ms|s|m|h|d))+$|^0$"}, {"const": 0}]}`,
}

// schemaByFlag covers the flags that accept less than their type does.
var schemaByFlag = map[string]string{
	"log-format": `{"enum": ["text", "json"]}`,
	"log-level":  `{"enum": ["debug", "info", "warn", "error"]}`,
	"partitions": `{"type": "integer", "minimum": 1}`,
	"throttling": `{"enum": ["off", "observe", "enforce"]}`,
	"wal-mb":     `{"anyOf": [{"type": "integer", "minimum": 128, "maximum": 1048576}, {"const": 0}]}`,

	verifyBandwidthFlag:  `{"type": "string", "pattern": "` + bandwidthPattern + `"}`,
	"snapshot-bandwidth": `{"type": "string", "pattern": "` + bandwidthPattern + `"}`,
}

const bandwidthPattern = `^none$|^([1-9][0-9]{0,8}([.][0-9]+)?|0[.]0?[1-9][0-9]*) ?([kKMG](B|bit)|[KMG]iB)(/s)?$`

func TestChartBandwidthMatchesServe(t *testing.T) {
	pattern := regexp.MustCompile(bandwidthPattern)
	for _, number := range []string{"", "none", "0", "0.0", "0.0001", "0.01", "0.5", "1.", "50", "-1", "999999999", "1000000000"} {
		for _, unit := range []string{"", "B", "kB", "MB", " MB/s", "Mb", "mb", "kiB", "GiB", "kbit", "Gbit", "TB"} {
			_, err := parseBandwidth("snapshot-bandwidth", number+unit)
			// The schema is stricter only for tiny fractions.
			if ok := pattern.MatchString(number + unit); ok != (err == nil) && (ok || number != "0.0001") {
				t.Errorf("%q: accepted by the schema: %v; serve: %v", number+unit, ok, err)
			}
		}
	}
}

// settingsSchema returns one JSON property for each flag that the chart passes through.
func settingsSchema(t *testing.T, flags *pflag.FlagSet) string {
	t.Helper()
	var properties []string
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || slices.Contains(chartManaged, f.Name) {
			return
		}
		schema, ok := schemaByFlag[f.Name]
		if !ok {
			schema, ok = schemaByType[f.Value.Type()]
		}
		if !ok {
			t.Fatalf("--%s: add the type %s to schemaByType", f.Name, f.Value.Type())
		}
		properties = append(properties, fmt.Sprintf("        %q: %s", f.Name, schema))
	})
	return strings.Join(properties, ",\n")
}

func TestChartSchema(t *testing.T) {
	flags := serveCommand(nil).Flags()
	for _, name := range chartManaged {
		if flags.Lookup(name) == nil {
			t.Errorf("chartManaged lists --%s, which serve does not have", name)
		}
	}
	text, err := os.ReadFile(chartSchemaFile)
	if err != nil {
		t.Fatal(err)
	}
	// The rest of the file is not generated, so its layout is preserved.
	at := regexp.MustCompile(`(?s)\n    "settings": \{.*?"properties": \{\n(.*?)\n      \}`).FindSubmatchIndex(text)
	if at == nil {
		t.Fatalf("%s has no settings.properties", chartSchemaFile)
	}
	want := slices.Concat(text[:at[2]], []byte(settingsSchema(t, flags)), text[at[3]:])
	switch {
	case !json.Valid(want):
		t.Fatalf("the generated schema is not JSON:\n%s", want)
	case *updateChart:
		if err := os.WriteFile(chartSchemaFile, want, 0o644); err != nil {
			t.Fatal(err)
		}
	case !slices.Equal(text, want):
		t.Error("the chart's schema is stale: run go generate ./cmd/roundtable, or add the new flag to chartManaged")
	}
}
