package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/otlptranslator"
)

// The reference takes metrics from the source, because a scrape omits those without a current value.

// metricDoc describes a metric as Prometheus sees it.
type metricDoc struct {
	name, kind, help string
	labels           []string
}

var (
	importsMetrics = regexp.MustCompile(`/otel/metric"|/client_golang/prometheus"`)
	// instrumentCall matches OpenTelemetry's constructors, and those of Prometheus so that they are not overlooked.
	instrumentCall = regexp.MustCompile(`(?:64|prometheus\.New)(?:Observable)?(Gauge|UpDownCounter|Counter|Histogram|Summary)(?:Vec|Func)?$`)
	// setCall matches the declarations of a metrics.Set.
	setCall = regexp.MustCompile(`\.(?:Int|Float)(Gauge|Counter)$`)
	// labelSource matches the functions through which labels are traced.
	labelSource = regexp.MustCompile(`^(metric\.WithAttribute|labels$|report)`)
)

// metricSource is a file that declares metrics.
type metricSource struct {
	t    *testing.T
	path string
	file *ast.File
	// funcs are the label sources in the file's package.
	funcs map[string]ast.Node
}

// declaredMetrics returns all metrics by name. It fails on a declaration that it cannot read.
func declaredMetrics(t *testing.T) (all []metricDoc) {
	var sources []metricSource
	funcs := map[string]map[string]ast.Node{}
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !importsMetrics.Match(text) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := filepath.Dir(path)
		if funcs[dir] == nil {
			funcs[dir] = map[string]ast.Node{}
		}
		for _, f := range nodesOf[*ast.FuncDecl](file) {
			if labelSource.MatchString(f.Name.Name) {
				funcs[dir][f.Name.Name] = f.Body
			}
		}
		sources = append(sources, metricSource{t, path, file, funcs[dir]})
		return nil
	}
	for _, layer := range []string{"cmd", "region", "replication", "cluster", "storage"} {
		if err := filepath.WalkDir(filepath.Join("../..", layer), visit); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range sources {
		all = append(all, s.metrics()...)
	}
	slices.SortFunc(all, func(a, b metricDoc) int { return strings.Compare(a.name, b.name) })
	return all
}

func (s metricSource) metrics() (all []metricDoc) {
	for _, call := range nodesOf[*ast.CallExpr](s.file) {
		callee := types.ExprString(call.Fun)
		m := instrumentCall.FindStringSubmatch(callee)
		inSet := setCall.FindStringSubmatch(callee)
		switch {
		case callee == "prometheus.NewDesc": // only histograms bypass OpenTelemetry
			doc := s.describe(stringOf(call.Args[0]), "Histogram", "", stringOf(call.Args[1]))
			for _, label := range nodesOf[*ast.BasicLit](call.Args[2]) {
				doc.labels = append(doc.labels, stringOf(label))
			}
			all = append(all, doc)
		case inSet != nil && stringOf(call.Args[0]) == "":
			all = append(all, s.tableRows(inSet[1])...)
		case inSet != nil:
			all = append(all, s.describe(stringOf(call.Args[0]), inSet[1], stringOf(call.Args[1]), stringOf(call.Args[2]), s.measurements(call)...))
		case m == nil:
		case stringOf(call.Args[0]) == "":
			all = append(all, s.tableRows(m[1])...)
		default:
			all = append(all, s.describe(stringOf(call.Args[0]), m[1],
				optionOf(call, "metric.WithUnit"), optionOf(call, "metric.WithDescription"), s.measurements(call)...))
		}
	}
	return all
}

// tableRows reads the metrics that a loop creates from {name, unit, description, callback} rows.
func (s metricSource) tableRows(kind string) (all []metricDoc) {
	for _, row := range nodesOf[*ast.CompositeLit](s.file) {
		if e := row.Elts; len(e) == 4 && strings.HasPrefix(stringOf(e[0]), "roundtable.") {
			all = append(all, s.describe(stringOf(e[0]), kind, stringOf(e[1]), stringOf(e[2]), e[3]))
		}
	}
	if len(all) == 0 {
		s.t.Errorf("%s: cannot read the name of a %s: use a string literal", s.path, kind)
	}
	return all
}

func (s metricSource) describe(name, kind, unit, help string, measurements ...ast.Node) metricDoc {
	kind = strings.ToLower(strings.Replace(kind, "UpDownCounter", "Gauge", 1))
	namer := otlptranslator.NewMetricNamer("", otlptranslator.UnderscoreEscapingWithSuffixes)
	exported, err := namer.Build(otlptranslator.Metric{Name: name, Unit: unit, Type: map[string]otlptranslator.MetricType{
		"gauge":     otlptranslator.MetricTypeGauge,
		"counter":   otlptranslator.MetricTypeMonotonicCounter,
		"histogram": otlptranslator.MetricTypeHistogram,
	}[kind]})
	if err != nil || help == "" {
		s.t.Errorf("%s: metric %q needs a valid name and a literal description (error: %v)", s.path, name, err)
	}
	return metricDoc{exported, kind, help, s.labels(measurements)}
}

// measurements returns an instrument's constructor and the calls that record values for it.
func (s metricSource) measurements(constructor *ast.CallExpr) []ast.Node {
	found, instrument := []ast.Node{constructor}, ""
	for _, a := range nodesOf[*ast.AssignStmt](s.file) {
		if a.Rhs[0] == constructor {
			instrument = types.ExprString(a.Lhs[0])
		}
	}
	for _, call := range nodesOf[*ast.CallExpr](s.file) {
		callee := types.ExprString(call.Fun)
		observed := strings.Contains(callee, ".Observe") && len(call.Args) > 0 && types.ExprString(call.Args[0]) == instrument
		if observed || callee == instrument+".Record" || callee == instrument+".Add" {
			found = append(found, call)
		}
	}
	return found
}

// labels returns the attribute keys in the queued code and in the label sources that it names.
func (s metricSource) labels(queue []ast.Node) (keys []string) {
	for seen := map[string]bool{}; len(queue) > 0; queue = queue[1:] {
		for _, call := range nodesOf[*ast.CallExpr](queue[0]) {
			if strings.HasPrefix(types.ExprString(call.Fun), "attribute.") && len(call.Args) == 2 && stringOf(call.Args[0]) != "" {
				keys = append(keys, stringOf(call.Args[0]))
			}
		}
		for _, id := range nodesOf[*ast.Ident](queue[0]) {
			if !seen[id.Name] {
				seen[id.Name] = true
				queue = append(queue, s.definitions(id.Name)...)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// definitions returns the label sources behind a function, variable or field name.
func (s metricSource) definitions(name string) (found []ast.Node) {
	if body, ok := s.funcs[name]; ok {
		found = append(found, body)
	}
	for n := range ast.Preorder(s.file) {
		var key, value ast.Expr
		switch n := n.(type) {
		case *ast.AssignStmt:
			key, value = n.Lhs[0], n.Rhs[0]
		case *ast.KeyValueExpr:
			key, value = n.Key, n.Value
		}
		if call, ok := value.(*ast.CallExpr); ok && types.ExprString(key) == name && labelSource.MatchString(types.ExprString(call.Fun)) {
			found = append(found, call)
		}
	}
	return found
}

func nodesOf[T ast.Node](root ast.Node) (found []T) {
	for n := range ast.Preorder(root) {
		if match, ok := n.(T); ok {
			found = append(found, match)
		}
	}
	return found
}

// stringOf returns the value of a string literal, and "" for any other expression.
func stringOf(e ast.Expr) string {
	text, _ := strconv.Unquote(types.ExprString(e))
	return text
}

func optionOf(call *ast.CallExpr, option string) string {
	for _, inner := range nodesOf[*ast.CallExpr](call) {
		if types.ExprString(inner.Fun) == option {
			return stringOf(inner.Args[0])
		}
	}
	return ""
}
