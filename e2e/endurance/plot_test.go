package endurance

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// The sizes of a chart, and of the space around it, in pixels.
const chartWidth, chartHeight, margin, legendWidth = 720, 160, 60, 150

// plot returns an SVG image with a chart for each quantity.
func (s samples) plot() []byte {
	plotted := slices.Concat(quantities, []quantity{garbage, cpu, machine, control})
	b := new(bytes.Buffer)
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12">`,
		margin+chartWidth+legendWidth, len(plotted)*(chartHeight+margin))
	fmt.Fprintln(b, `<rect width="100%" height="100%" fill="white"/>`)
	for i, q := range plotted {
		fmt.Fprintf(b, `<g transform="translate(%d %d)"><text y="-10" font-weight="bold">%s</text>`, margin, margin/2+i*(chartHeight+margin), q.name)
		drawChart(b, s[q])
		fmt.Fprintln(b, "</g>")
	}
	fmt.Fprintln(b, "</svg>")
	return b.Bytes()
}

func drawChart(b *bytes.Buffer, series map[string][]point) {
	const ticks = 4
	minutes, top := 1.0, 1.0
	for _, points := range series {
		for _, p := range points {
			minutes, top = max(minutes, p.at.Minutes()), max(top, p.value)
		}
	}
	minutes, top = math.Ceil(minutes/ticks)*ticks, math.Ceil(top/ticks)*ticks
	for i := range ticks + 1 {
		f := float64(i) / ticks
		fmt.Fprintf(b, `<path d="M0 %.0fh%d" stroke="#ddd"/><text x="-6" y="%.0[1]f" dy="4" text-anchor="end">%.0[3]f</text>`, (1-f)*chartHeight, chartWidth, f*top)
		fmt.Fprintf(b, `<text x="%.0f" y="%d" text-anchor="middle">%.0f min</text>`, f*chartWidth, chartHeight+16, f*minutes)
	}
	for i, name := range slices.Sorted(maps.Keys(series)) {
		color := fmt.Sprintf("hsl(%d,70%%,40%%)", 360*i/len(series))
		fmt.Fprintf(b, "\n"+`<text x="%d" y="%d" fill="%s">%s</text><polyline fill="none" stroke="%[3]s" points="`, chartWidth+20, 10+16*i, color, name)
		for _, p := range series[name] {
			fmt.Fprintf(b, "%.1f,%.1f ", p.at.Minutes()/minutes*chartWidth, (1-p.value/top)*chartHeight)
		}
		b.WriteString(`"/>`)
	}
}

func TestPlotScalesThePoints(t *testing.T) {
	s := samples{}
	s.add(disk, "a", 0, 50)
	s.add(disk, "a", time.Hour, 100)
	var image struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"g>polyline"`
	}
	must.Succeed(t, xml.Unmarshal(s.plot(), &image))
	if len(image.Lines) != 1 || image.Lines[0].Points != "0.0,80.0 720.0,0.0 " {
		t.Errorf("lines: %+v", image.Lines)
	}
}
