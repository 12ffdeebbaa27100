package main

import (
	"bytes"
	"errors"
	"image/color"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

const chartDir = "docs/charts"

// charts lists the charts of the benchmarks page. panels leaves out the panels without data.
var charts = []struct {
	file, description string
	panels            func(resultSet) []*plot.Plot
}{
	{"throughput.svg", "Throughput with three replicas", resultSet.throughputPanels},
	{"latency.svg", "Acknowledgement latency against offered load, with three replicas", resultSet.latencyPanels},
	{"footprint.svg", "CPU, memory and restart time", resultSet.footprintPanels},
}

// The background is transparent, and these colors have a contrast of at least 3:1 on both white and near-black.
var (
	textColor   = color.RGBA{0x79, 0x80, 0x88, 0xff}
	gridColor   = color.NRGBA{0x79, 0x80, 0x88, 0x40}
	brokerColor = map[string]color.Color{
		"jocko": color.RGBA{0x2f, 0x81, 0xf7, 0xff},
		"kafka": color.RGBA{0xdb, 0x6d, 0x28, 0xff},
	}
)

// writeCharts writes the charts that have data and removes the others.
func (set resultSet) writeCharts(root string) error {
	dir := filepath.Join(root, chartDir)
	errs := []error{os.RemoveAll(dir)}
	for _, c := range charts {
		panels := c.panels(set)
		if len(panels) == 0 {
			continue
		}
		canvas := vgsvg.New(660, 230)
		tiles := draw.Tiles{Rows: 1, Cols: len(panels), PadX: 24, PadTop: 4, PadBottom: 4, PadLeft: 4, PadRight: 8}
		for i, tile := range plot.Align([][]*plot.Plot{panels}, tiles, draw.New(canvas))[0] {
			panels[i].Draw(tile)
		}
		var svg bytes.Buffer
		_, err := canvas.WriteTo(&svg)
		// Arial has the same metrics, and more readers have it.
		data := bytes.ReplaceAll(svg.Bytes(), []byte("Liberation Sans"), []byte("Liberation Sans,Arial,sans-serif"))
		errs = append(errs, err, os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, c.file), data, 0o644))
	}
	return errors.Join(errs...)
}

func restyle(size vg.Length, styles ...*text.Style) {
	for _, s := range styles {
		s.Color, s.Font = textColor, font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}
	}
}

func newPanel(title, xLabel string) *plot.Plot {
	p := plot.New()
	p.BackgroundColor = nil
	p.Title.Text, p.Title.Padding, p.X.Label.Text = title, 8, xLabel
	p.Legend.Top, p.Legend.Left, p.Legend.XOffs = true, true, 4
	p.Legend.Padding = 4
	restyle(12, &p.Title.TextStyle)
	restyle(10, &p.Legend.TextStyle)
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		restyle(10, &axis.Label.TextStyle, &axis.Tick.Label)
		axis.Color, axis.Tick.Color = textColor, textColor
	}
	p.Add(&plotter.Grid{Horizontal: draw.LineStyle{Color: gridColor, Width: 0.5}})
	return p
}

func (set resultSet) throughputPanels() []*plot.Plot {
	return set.barPanels([]barPanel{
		{"Sustained produce, MB/s", "replicated-sustained", "MB/s"},
		{"32 unbatched producers, records/s", "replicated-unbatched", "records/s"},
		{"Reading older records, MB/s", "replicated-consume", "MB/s"},
	})
}

func (set resultSet) footprintPanels() []*plot.Plot {
	return set.barPanels([]barPanel{
		{"Bulk produce, CPU s/GB", "replicated-produce", "CPU s/GB"},
		{"Broker memory under load, MiB", "loaded-memory", "peak RSS MiB"},
		{"Restart with 10,000 partitions, s", "restart-partitions-10000", "restart s"},
	})
}

// barPanel compares the brokers' medians of one value.
type barPanel struct{ title, workload, value string }

func (set resultSet) barPanels(all []barPanel) (panels []*plot.Plot) {
	for _, c := range all {
		p := newPanel(c.title, "")
		var names []string
		for _, variant := range []string{jocko, kafka} {
			x, y := float64(len(names)), set[c.workload].spread(variant, c.value).median
			bar, err := plotter.NewBarChart(plotter.Values{y}, 28)
			if err != nil { // not measured
				continue
			}
			bar.XMin, bar.Color, bar.LineStyle.Width = x, brokerColor[variant], 0
			label := &plotter.Labels{
				XYs: plotter.XYs{{X: x, Y: y}}, Labels: []string{formatFigure(y)},
				TextStyle: []text.Style{p.X.Tick.Label}, Offset: vg.Point{Y: 14},
			}
			p.Add(bar, label)
			p.Y.Max = max(p.Y.Max, 1.12*y)
			names = append(names, brokerVariants[variant].title)
		}
		if len(names) > 0 {
			p.NominalX(names...)
			p.HideY() // each bar carries its value
			p.X.Min, p.X.Max = -0.5, float64(len(names))-0.5
			panels = append(panels, p)
		}
	}
	return panels
}

// addLine adds a series to a panel whose axes are both logarithmic. It leaves out points that were not measured or are
// zero, and reports whether any remain.
func addLine(p *plot.Plot, variant string, xs []int, y func(x int) float64) bool {
	var points plotter.XYs
	var ticks plot.ConstantTicks
	for _, x := range xs {
		ticks = append(ticks, plot.Tick{Value: float64(x), Label: formatFigure(float64(x))})
		if y(x) > 0 {
			points = append(points, plotter.XY{X: float64(x), Y: y(x)})
		}
	}
	line, marks, err := plotter.NewLinePoints(points)
	if err != nil || len(points) == 0 {
		return false
	}
	line.Color, line.Width, marks.Color, marks.Shape = brokerColor[variant], 1.5, brokerColor[variant], draw.CircleGlyph{}
	if variant == kafka {
		marks.Shape = draw.BoxGlyph{}
	}
	p.Add(line, marks)
	p.Legend.Add(brokerVariants[variant].title, line, marks)
	p.X.Scale, p.X.Tick.Marker, p.X.Min, p.X.Max = plot.LogScale{}, ticks, float64(slices.Min(xs)), float64(slices.Max(xs))
	return true
}

// scaleLogY makes the Y axis logarithmic, from one power of ten to another. headroom is the minimum factor between the
// largest value and the top.
func scaleLogY(p *plot.Plot, headroom float64) *plot.Plot {
	low, high := int(math.Floor(math.Log10(p.Y.Min))), int(math.Ceil(math.Log10(p.Y.Max*headroom)))
	var ticks plot.ConstantTicks
	for e := low; e <= high; e++ {
		label := formatFigure(math.Pow10(e))
		if e < 2 {
			label = strconv.FormatFloat(math.Pow10(e), 'f', -1, 64)
		}
		ticks = append(ticks, plot.Tick{Value: math.Pow10(e), Label: label})
	}
	p.Y.Scale, p.Y.Tick.Marker, p.Y.Min, p.Y.Max = plot.LogScale{}, ticks, math.Pow10(low), math.Pow10(high)
	return p
}

func (set resultSet) latencyPanels() (panels []*plot.Plot) {
	for _, quantile := range []string{"p50", "p99"} {
		p, drawn := newPanel(quantile+" acknowledgement latency, ms", "Offered records/s of 1 KiB"), false
		for _, variant := range []string{kafka, jocko} {
			drawn = addLine(p, variant, offeredRates, func(rate int) float64 {
				return set["replicated-load"].spread(variant, atRate(quantile+" ms", rate)).median
			}) || drawn
		}
		if drawn {
			panels = append(panels, scaleLogY(p, 1.1))
		}
	}
	return panels
}
