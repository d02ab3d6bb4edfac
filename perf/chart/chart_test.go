package chart

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"slices"
	"testing"

	"pegasus/conf/reference"
	"pegasus/netcore/testenv"
)

func TestReadmeChart(t *testing.T) {
	const record, picture = "conf/docs/internals/stores.json", "conf/docs/internals/stores.svg"
	text, err := os.ReadFile(testenv.Root(record))
	if err != nil {
		t.Fatal(err)
	}
	var run Run
	if err := json.Unmarshal(text, &run); err != nil {
		t.Fatalf("%s: %v", record, err)
	}
	have, _ := os.ReadFile(testenv.Root(picture)) // a missing file is stale
	reference.CheckFile(t, picture, string(have), run.SVG())
}

func TestBarsAreProportionalWithinALoad(t *testing.T) {
	run := Run{Results: []Result{
		{Load: "GET", Store: "ours", Durable: true, KeysPerSecond: 50_049, P99Millis: 0.126},
		{Load: "GET", Store: "<a> & b", KeysPerSecond: 100_098, P99Millis: 123},
		{Load: "SET", Store: "ours", Durable: true, KeysPerSecond: 1_234_567, P99Millis: 9.96},
	}}
	type box struct {
		Width string `xml:"width,attr"`
		Fill  string `xml:"fill,attr"`
	}
	var svg struct {
		Boxes []box    `xml:"rect"`
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(run.SVG()), &svg); err != nil {
		t.Fatal(err)
	}
	want := []box{{"85.0", firstColour}, {"170.0", otherColour}, {"170.0", firstColour}}
	if got := svg.Boxes[1:4]; !slices.Equal(got, want) {
		t.Errorf("bars %v, want %v", got, want)
	}
	for _, text := range []string{"<a> & b", "50k/s, p99 0.13 ms", "100k/s, p99 120 ms", "1.23M/s, p99 10 ms"} {
		if !slices.Contains(svg.Texts, text) {
			t.Errorf("%q is not among %q", text, svg.Texts)
		}
	}
}
