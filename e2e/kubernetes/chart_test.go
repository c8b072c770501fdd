package kubernetes

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const chart = "../../deploy/kubernetes/roundtable"

// helm runs helm on the chart, and returns its output or its error. It looks for helm in PATH, and where setup.sh
// installs it.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	path, err := exec.LookPath("helm")
	if err != nil {
		path, err = exec.LookPath("../../.roundtable/helm/bin/helm")
	}
	if err != nil && os.Getenv("CI") == "true" {
		t.Fatal("helm is missing: run make setup")
	}
	if err != nil {
		t.Skip("helm is missing: run make setup")
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir())
	var wrong strings.Builder
	cmd.Stderr = &wrong
	out, err := cmd.Output()
	if err != nil {
		return string(out) + wrong.String(), err
	}
	return string(out), nil
}

// examples is the values in the chart's folder ci, where other tools look for them, too.
func examples(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(chart + "/ci/*-values.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("the chart has no examples of values: %v", err)
	}
	return files
}

func TestLint(t *testing.T) {
	args := []string{"lint", "--strict", chart}
	for _, file := range append(examples(t), chart+"/values.yaml") {
		if said, err := helm(t, append(args, "--values", file)...); err != nil {
			t.Errorf("%s: %v\n%s", file, err, said)
		}
	}
}

// The other tests check the same output that helm renders from the chart.
func TestSameAsHelm(t *testing.T) {
	for _, file := range examples(t) {
		text, err := helm(t, "template", "roundtable", chart, "--values", file)
		if err != nil {
			t.Fatalf("%s: %v\n%s", file, err, text)
		}
		want, got := map[string]any{}, map[string]any{}
		for _, o := range decode[map[string]any](t, text) {
			want[fmt.Sprint(o["kind"], o["metadata"].(map[string]any)["name"])] = o
		}
		rendered, _ := render(t, file)
		for _, o := range decode[map[string]any](t, rendered) {
			got[fmt.Sprint(o["kind"], o["metadata"].(map[string]any)["name"])] = o
		}
		for name := range want {
			if !reflect.DeepEqual(got[name], want[name]) {
				t.Errorf("%s: %s is\n%v\nand helm makes it\n%v", file, name, got[name], want[name])
			}
		}
		if len(got) != len(want) {
			t.Errorf("%s: there are %d objects, and helm makes %d", file, len(got), len(want))
		}
	}
}

// A typo in the values is rejected before anything is installed, and missing values are named.
func TestMistakes(t *testing.T) {
	for mistake, want := range map[string]string{
		"replica: 3":                                       "replica",
		"replicas: 2":                                      "replicas",
		"replicas: three":                                  "replicas",
		"region: ''":                                       "region is required",
		"image: {tag: ''}":                                 "make image builds one",
		"image: {tags: v1}":                                "tags",
		"credentials: {secret: ''}":                        "credentials are required",
		"credentials: {gossipKey: short}":                  "gossipKey",
		"credentials: {profiles: {a: {secret: b}}}":        "accessKeyId",
		"remotes: {us-east-1: [10.2.0.11]}":                "remotes",
		"remotes: {us-east-1: '10.2.0.11:7000'}":           "remotes",
		"settings: {loglevel: debug}":                      "loglevel",
		"settings: {log-level: loud}":                      "log-level",
		"settings: {max-skew: 500}":                        "max-skew",
		"resources: {requests: {memory: 1000}}":            "memory",
		"resources: {requests: {memory: null}}":            "memory",
		"storage: {size: big}":                             "size",
		"service: {type: Loadbalancer}":                    "type",
		"networkPolicy: {enabled: perhaps}":                "enabled",
		"failureDomain: rack":                              "failureDomain",
		"credentials: {profiles: {a: {x: b}}}":             "'x'",
		"credentials: {profiles: {a: {accessKeyId: a b}}}": "accessKeyId",
		"credentials: {gossipKey: '0123456789012345'}":     "not both",
	} {
		file := filepath.Join(t.TempDir(), "mistake.yaml")
		if err := os.WriteFile(file, []byte(mistake), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := renderChart(chart+"/ci/plain-values.yaml", file)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s it says %v, and nothing of %q", mistake, err, want)
		}
	}
}

// object holds the fields of a Kubernetes object that the tests inspect.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Labels      map[string]string
		Annotations map[string]string
	}
	Spec struct {
		Selector yaml.Node
		Template struct {
			Metadata struct{ Labels map[string]string }
		}
		Groups []any
	}
	Data map[string]string
}

func render(t *testing.T, file string) (text string, objects []object) {
	t.Helper()
	text, err := renderChart(file)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return text, decode[object](t, text)
}

// decode reads the objects in a text.
func decode[T any](t *testing.T, text string) (objects []T) {
	t.Helper()
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o *T
		if err := d.Decode(&o); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatal(err)
		}
		if o != nil {
			objects = append(objects, *o)
		}
	}
}

// Each selector matches all Roundtable nodes and no other pods.
func TestSelectors(t *testing.T) {
	for _, file := range examples(t) {
		_, objects := render(t, file)
		i := slices.IndexFunc(objects, func(o object) bool { return o.Kind == "StatefulSet" })
		if i < 0 {
			t.Fatalf("%s: there is no StatefulSet", file)
		}
		nodes := objects[i].Spec.Template.Metadata.Labels
		for _, o := range objects {
			selector := map[string]string{}
			switch o.Kind {
			case "Service":
				if err := o.Spec.Selector.Decode(&selector); err != nil {
					t.Fatal(err)
				}
			case "StatefulSet", "PodDisruptionBudget":
				var s struct {
					MatchLabels map[string]string `yaml:"matchLabels"`
				}
				if err := o.Spec.Selector.Decode(&s); err != nil {
					t.Fatal(err)
				}
				selector = s.MatchLabels
			case "Pod":
				if o.Metadata.Labels["app.kubernetes.io/name"] != "" {
					t.Errorf("%s: the pod %s would be taken for a node", file, o.Metadata.Name)
				}
				continue
			default:
				continue
			}
			if len(selector) != 2 {
				t.Errorf("%s: %s %s selects by %v: a release has two labels that stay", file, o.Kind, o.Metadata.Name, selector)
			}
			for label, value := range selector {
				if nodes[label] != value {
					t.Errorf("%s: %s %s selects %s=%s, nodes have %q", file, o.Kind, o.Metadata.Name, label, value, nodes[label])
				}
			}
		}
	}
}

// Alerts and dashboard are those of the other folders of deploy.
func TestMonitoring(t *testing.T) {
	_, objects := render(t, chart+"/ci/all-values.yaml")
	found := map[string]bool{}
	for _, o := range objects {
		found[o.Kind] = true
		if o.Kind == "PrometheusRule" && len(o.Spec.Groups) == 0 {
			t.Error("there are no alerts")
		}
		dashboard, ok := o.Data["roundtable.json"]
		if !ok {
			continue
		}
		found["dashboard"] = true
		want, err := os.ReadFile("../../deploy/grafana/roundtable.json")
		if err != nil {
			t.Fatal(err)
		}
		if strings.TrimSpace(dashboard) != string(bytes.TrimSpace(want)) {
			t.Error("the dashboard is not that of deploy/grafana")
		}
	}
	for _, kind := range []string{"ServiceMonitor", "PrometheusRule", "dashboard"} {
		if !found[kind] {
			t.Errorf("there is no %s", kind)
		}
	}
}

// The program takes every setting that the chart gives it, and that its schema allows.
func TestSettings(t *testing.T) {
	// The drain check is another command, which TestRenderedDrainCheck runs.
	text, err := renderChart(chart+"/ci/all-values.yaml", valuesFile(t, "drainedTo: 0"))
	if err != nil {
		t.Fatal(err)
	}
	help, err := exec.Command(os.Getenv("ROUNDTABLE_BINARY"), "serve", "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	schema, err := os.ReadFile(chart + "/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var values struct {
		Properties struct {
			Settings struct{ Properties map[string]any }
		}
	}
	if err := yaml.Unmarshal(schema, &values); err != nil {
		t.Fatal(err)
	}
	given := slices.Collect(maps.Keys(values.Properties.Settings.Properties))
	for _, m := range regexp.MustCompile(`- "?--([a-z-]+)`).FindAllStringSubmatch(text, -1) {
		given = append(given, m[1])
	}
	for _, m := range regexp.MustCompile(`ROUNDTABLE_([A-Z_]+)`).FindAllStringSubmatch(text, -1) {
		given = append(given, strings.ReplaceAll(strings.ToLower(m[1]), "_", "-"))
	}
	if len(given) < 15 {
		t.Errorf("the chart gives few settings: %q", given)
	}
	clientFlags := []string{"wait", "endpoint", "ca-file", "tls-server-name"} // covered by TestRenderedNode
	for _, flag := range given {
		if !slices.Contains(clientFlags, flag) && !strings.Contains(string(help), " --"+flag+" ") {
			t.Errorf("roundtable serve has no --%s", flag)
		}
	}
}
