package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"
)

// release is the output of helm template.
type release struct {
	namespace string
	manifests []manifest
}

type manifest struct {
	Kind string
	Spec yaml.Node
}

type statefulSet struct {
	Template struct {
		Metadata struct{ Labels map[string]string }
		Spec     podSpec
	}
}

type podSpec struct{ Containers []container }

type container struct {
	Args      []string
	Ports     []containerPort
	Env       []variable
	Startup   probe `yaml:"startupProbe"`
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
}

type variable struct {
	Name, Value string
	From        struct {
		Secret struct {
			Name     string
			Optional bool
		} `yaml:"secretKeyRef"`
	} `yaml:"valueFrom"`
}

type containerPort struct {
	Name string
	Port int `yaml:"containerPort"`
}

type probe struct {
	Period   int                           `yaml:"periodSeconds"`
	Failures int                           `yaml:"failureThreshold"`
	Get      struct{ Scheme, Path string } `yaml:"httpGet"`
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// helmWith runs helm with the required values and the given ones.
func helmWith(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	return helm(t, append(args, "--values", chart+"/ci/plain-values.yaml", "--values", valuesFile(t, values))...)
}

func valuesFile(t *testing.T, values string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	writeFile(t, file, values)
	return file
}

func helmTemplate(t *testing.T, name, namespace, values string) release {
	t.Helper()
	text, err := helmWith(t, values, "template", name, chart, "--namespace", namespace)
	if err != nil {
		t.Fatalf("%q: %v\n%s", values, err, text)
	}
	return release{namespace, decode[manifest](t, text)}
}

func helmRefuses(t *testing.T, values, want string) {
	t.Helper()
	if text, err := helmWith(t, values, "template", chart); err == nil {
		t.Errorf("%q is accepted", values)
	} else if !strings.Contains(text, want) {
		t.Errorf("%q: the error does not mention %q: %s", values, want, text)
	}
}

// spec decodes the spec of the first object of a kind.
func spec[T any](t *testing.T, r release, kind string) (s T) {
	t.Helper()
	for _, m := range r.manifests {
		if m.Kind == kind {
			if err := m.Spec.Decode(&s); err != nil {
				t.Fatal(err)
			}
			return s
		}
	}
	t.Fatalf("the release has no %s", kind)
	return s
}

func (r release) node(t *testing.T) container {
	t.Helper()
	return spec[statefulSet](t, r, "StatefulSet").Template.Spec.Containers[0]
}
