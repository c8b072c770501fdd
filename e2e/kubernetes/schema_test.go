package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// schemaNode is the part of JSON Schema that the chart uses for its structure.
type schemaNode struct {
	Type       any
	Enum       []any
	Ref        string `yaml:"$ref"`
	Properties map[string]schemaNode
	Additional any `yaml:"additionalProperties"`
}

// passedOn lists the objects whose keys Kubernetes, Prometheus or a parent chart defines.
var passedOn = []string{"global", "affinity", "podSecurityContext", "resources", "serviceMonitor.tlsConfig"}

// Every value has a default in values.yaml, a type in the schema and a use in the templates.
func TestValuesMatchSchema(t *testing.T) {
	var schema schemaNode
	var defaults map[string]any
	if err := readYAML(chart+"/values.schema.json", &schema); err != nil {
		t.Fatal(err)
	}
	if err := readYAML(chart+"/values.yaml", &defaults); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(chart + "/templates/*.*")
	if err != nil {
		t.Fatal(err)
	}
	var templates []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		templates = append(templates, text...)
	}
	actions := strings.Join(regexp.MustCompile(`(?s)\{\{.*?\}\}`).FindAllString(string(templates), -1), "")

	var compare func(path string, s schemaNode, value any)
	compare = func(path string, s schemaNode, value any) {
		if s.Type == nil && s.Enum == nil && s.Ref == "" {
			t.Errorf("%s has no type in the schema", path)
		}
		object, isObject := value.(map[string]any)
		_, isMap := s.Additional.(map[string]any)
		if !isObject || isMap || slices.Contains(passedOn, path) {
			return
		}
		if s.Additional != false {
			t.Errorf("the schema allows unknown keys in %q", path)
		}
		if path == "settings" { // generated from the flags of serve, and checked by TestSettings
			return
		}
		for key := range object {
			if _, ok := s.Properties[key]; !ok {
				t.Errorf("%s.%s is missing from the schema", path, key)
			}
		}
		for key, property := range s.Properties {
			name := strings.TrimPrefix(path+"."+key, ".")
			if _, ok := object[key]; name != "global" && (!ok || !regexp.MustCompile(`\.`+key+`\b`).MatchString(actions)) {
				t.Errorf("%s is in the schema, but not in both values.yaml and the templates", name)
			}
			compare(name, property, object[key])
		}
	}
	compare("", schema, defaults)
}

// A template that reads a value which values.yaml lacks could never be given it.
func TestTemplatesReadOnlyKnownValues(t *testing.T) {
	rest := valuesFile(t, `{drainedTo: 0, failureDomain: zone, destinations: {secret: d}, objectStore: {secret: s, caSecret: c}, networkPolicy: {egress: [{}]}}`)
	for _, file := range examples(t) {
		files := []string{file}
		if strings.HasSuffix(file, "/all-values.yaml") {
			files = append(files, rest)
		}
		if _, err := (renderer{strict: true, installed: installed(9, 9)}).render(files...); err != nil {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// Helm's server-side apply refuses a variable that is set twice.
func TestTMPDIRCanBeOverridden(t *testing.T) {
	for values, want := range map[string]string{"{}": "/data", "env: [{name: TMPDIR, value: /objects}]": "/objects"} {
		var got []string
		for _, e := range helmTemplate(t, "roundtable", "eu", values).node(t).Env {
			if e.Name == "TMPDIR" {
				got = append(got, e.Value)
			}
		}
		if !slices.Equal(got, []string{want}) {
			t.Errorf("%s: TMPDIR is %q, want %s", values, got, want)
		}
	}
}

func TestValueTypes(t *testing.T) {
	for values, want := range map[string]string{
		"clusterResources: 'false'":                       "clusterResources",
		"drainedTo: three":                                "drainedTo",
		"regionsService: {allowPlainText: true}":          "allowPlainText",
		"env: [{value: a}]":                               "name",
		"env: [{name: A, value: 1}]":                      "value",
		"podSecurityContext: {runAsUser: nobody}":         "runAsUser",
		"topologySpreadConstraints: [{topologyKey: a}]":   "maxSkew",
		"networkPolicy: {regions: [{ipBlock: 10.0.0.0}]}": "ipBlock",
		"resources: {limits: {ephemeral-storage: [1Gi]}}": "ephemeral-storage",
	} {
		if _, err := renderChart(chart+"/ci/plain-values.yaml", valuesFile(t, values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %s", values, err, want)
		}
	}
	// OpenShift assigns the user, and Kubernetes has more keys than the schema names.
	helmTemplate(t, "roundtable", "eu", `
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null, supplementalGroups: [5]}
resources: {requests: {cpu: 0.5, ephemeral-storage: 1Gi}}
env: [{name: A, valueFrom: {secretKeyRef: {name: a, key: a}}}]
global: {anything: 1}`)
}
