package kubernetes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"gopkg.in/yaml.v3"
)

// renderChart does what "helm template" does, as far as this chart goes: helm itself takes minutes
// to compile. Where there is a helm, TestSameAsHelm compares the two.
func renderChart(valuesFiles ...string) (string, error) { return renderer{}.render(valuesFiles...) }

type renderer struct {
	// installed is what lookup finds, by kind or by KIND/NAME.
	installed map[string]map[string]any
	// strict makes it an error to read a missing value.
	strict bool
}

// installed describes a release by the sizes in its StatefulSet and its ConfigMap.
func installed(running, configured int) map[string]map[string]any {
	return map[string]map[string]any{
		"StatefulSet": {"spec": map[string]any{"replicas": running}},
		"ConfigMap":   {"data": map[string]any{"expect": fmt.Sprint(configured)}},
	}
}

// mergeValues lays files over the chart's defaults, and checks the result against the schema.
func mergeValues(files []string) (map[string]any, error) {
	values := map[string]any{}
	if err := readYAML(chart+"/values.yaml", &values); err != nil {
		return nil, err
	}
	for _, file := range files {
		given := map[string]any{}
		if err := readYAML(file, &given); err != nil {
			return nil, err
		}
		values = overlay(values, given)
	}
	return values, conforms(values)
}

func (r renderer) render(valuesFiles ...string) (string, error) {
	var about struct {
		Name, Version string
	}
	values, err := mergeValues(valuesFiles)
	if err := errors.Join(err, readYAML(chart+"/Chart.yaml", &about)); err != nil {
		return "", err
	}

	all := template.New("").Option("missingkey=zero").Funcs(sprig.TxtFuncMap())
	if r.strict {
		all.Option("missingkey=error")
	}
	all.Funcs(template.FuncMap{
		"lookup": func(_, kind, _, name string) map[string]any {
			if o, ok := r.installed[kind+"/"+name]; ok {
				return o
			}
			return r.installed[kind]
		},
		"include": func(name string, data any) (string, error) {
			var b strings.Builder
			err := all.ExecuteTemplate(&b, name, data)
			return b.String(), err
		},
		"required": func(message string, v any) (any, error) {
			if v == nil || v == "" {
				return nil, errors.New(message)
			}
			return v, nil
		},
		"toYaml": func(v any) (string, error) {
			var b bytes.Buffer
			e := yaml.NewEncoder(&b)
			e.SetIndent(2)
			err := e.Encode(v)
			return strings.TrimSuffix(b.String(), "\n"), err
		},
		"fromYaml": func(text string) (map[string]any, error) {
			v := map[string]any{}
			return v, yaml.Unmarshal([]byte(text), &v)
		},
	})
	var names []string
	err = filepath.WalkDir(chart+"/templates", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		names = append(names, path)
		_, err = all.New(path).Parse(string(text))
		return err
	})
	if err != nil {
		return "", err
	}
	data := map[string]any{
		"Values": values, "Chart": about, "Files": chartFiles{},
		"Release": map[string]any{"Name": "roundtable", "Namespace": "default", "Service": "Helm"},
	}
	var out strings.Builder
	// Helm's order decides which of several mistakes is reported.
	for _, name := range slices.Backward(names) {
		var b strings.Builder
		if err := all.ExecuteTemplate(&b, name, data); err != nil {
			return "", err
		}
		// Templates with this prefix are only included by others, and the notes are not manifests.
		if base := filepath.Base(name); !strings.HasPrefix(base, "_") && filepath.Ext(base) != ".txt" {
			fmt.Fprintf(&out, "---\n# %s\n%s\n", name, b.String())
		}
	}
	return out.String(), nil
}

// chartFiles is what templates know as .Files.
type chartFiles struct{}

func (chartFiles) Get(name string) string {
	text, err := os.ReadFile(filepath.Join(chart, name))
	if err != nil {
		return "" // as helm does
	}
	return string(text)
}

func readYAML(file string, v any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := yaml.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// overlay merges the given values over base. A null removes a default.
func overlay(base, given map[string]any) map[string]any {
	out := maps.Clone(base)
	for k, v := range given {
		inner, isMap := v.(map[string]any)
		below, wasMap := out[k].(map[string]any)
		switch {
		case v == nil:
			delete(out, k)
		case isMap && wasMap:
			out[k] = overlay(below, inner)
		default:
			out[k] = v
		}
	}
	return out
}

// conforms validates values against the chart's schema.
func conforms(values map[string]any) error {
	schema, err := jsonschema.NewCompiler().Compile(chart + "/values.schema.json")
	if err != nil {
		return err
	}
	text, err := json.Marshal(values)
	if err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return err
	}
	return schema.Validate(v)
}
