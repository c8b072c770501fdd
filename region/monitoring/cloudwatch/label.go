package cloudwatch

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxLabel bounds a label in characters, both as given and with its placeholders replaced.
const maxLabel = 1024

var (
	placeholder          = regexp.MustCompile(`\$\{[^}]*\}`)
	supportedPlaceholder = regexp.MustCompile(`^\$\{(?:LABEL|PROP\(['"](AccountId|Region|Namespace|MetricName|Stat|Period|Dim\.[^'"]+)['"]\))\}$`)
)

func (c *checker) label(template, parameter string) {
	if utf8.RuneCountInString(template) > maxLabel {
		c.fail(invalidValue("The parameter %s must have at most %d characters.", parameter, maxLabel))
		return
	}
	for _, p := range placeholder.FindAllString(template, -1) {
		if !supportedPlaceholder.MatchString(p) {
			c.fail(invalidValue("The dynamic label %s in parameter %s is not supported.", p, parameter))
		}
	}
}

// labelOf returns the label of a query's series. standard is the label without a template.
func (a *API) labelOf(q *dataQuery, standard string, period int64) string {
	standard = truncate(standard)
	if q.label == nil {
		return standard
	}
	values := map[string]string{
		"":          standard, // ${LABEL}
		"AccountId": a.o.Account,
		"Region":    a.o.Region,
		"Period":    strconv.FormatInt(period, 10),
	}
	for _, p := range q.properties() {
		values[p.name] = p.value
	}
	return truncate(placeholder.ReplaceAllStringFunc(*q.label, func(p string) string {
		return values[supportedPlaceholder.FindStringSubmatch(p)[1]]
	}))
}

// elementLabel returns the label of one of the series that an expression returns in an array:
// the expression's label, and then the series' own unless the template places it.
func (a *API) elementLabel(q *dataQuery, own string, period int64) string {
	if q.label != nil && strings.Contains(*q.label, "${LABEL}") {
		return a.labelOf(q, own, period)
	}
	return truncate(strings.TrimSpace(a.labelOf(q, q.id, period) + " " + own))
}

func truncate(label string) string {
	characters := 0
	for i := range label {
		if characters == maxLabel {
			return strings.Clone(label[:i])
		}
		characters++
	}
	return label
}

// property is a value that identifies a metric, with its name in a dynamic label.
type property struct{ name, value string }

func (q *dataQuery) properties() []property {
	all := []property{{"Namespace", q.series.Namespace}}
	for _, d := range q.series.Dimensions {
		all = append(all, property{"Dim." + d.Name, d.Value})
	}
	return append(all, property{"MetricName", q.series.Name}, property{"Stat", q.statisticName})
}

// standardLabels names each metric by the properties that tell it from the others in the request.
// A metric without any has its name.
func standardLabels(metrics []*dataQuery) []string {
	shared := map[property]int{}
	for _, q := range metrics {
		for _, p := range q.properties() {
			shared[p]++
		}
	}
	labels := make([]string, len(metrics))
	for i, q := range metrics {
		var parts []string
		for _, p := range q.properties() {
			if shared[p] < len(metrics) {
				parts = append(parts, p.value)
			}
		}
		labels[i] = cmp.Or(strings.Join(parts, " "), q.series.Name)
	}
	return labels
}
