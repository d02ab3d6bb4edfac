package logwriter

import (
	"testing"
	"time"
)

const us = time.Microsecond

// load repeats writes of so many records that take took, and whose hand-overs take handOver.
func (d *driven) load(writes, records int, took, handOver time.Duration) {
	for range writes {
		for range records {
			d.append(1)
		}
		d.Start()
		d.now += int64(took + handOver)
		d.end(took)
	}
}

func TestInterval(t *testing.T) {
	for _, c := range []struct {
		name           string
		records        int
		took, handOver time.Duration
		want           time.Duration // between the starts of two writes; 0: no pause
	}{
		{"idle CPUs", 16, 400 * us, 40 * us, 0},
		{"one writer on busy CPUs", 1, 400 * us, 500 * us, 0},
		{"a log in memory", 16, 10 * us, 200 * us, 0},
		{"a slow disk", 16, 3000 * us, 500 * us, 0},
		{"bounded by the hand-overs", 16, 400 * us, 150 * us, 1200 * us},
		{"bounded by the records", 4, 400 * us, 300 * us, 900 * us},
		{"bounded by the write", 16, 100 * us, 300 * us, 600 * us},
		{"the longest", 16, 400 * us, 900 * us, 2000 * us},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriven(t)
			d.load(300, c.records, c.took, c.handOver)
			d.append(1)
			var got time.Duration
			if until, begun := d.Pause(); begun {
				got = time.Duration(until - d.submitted)
			}
			if (got - c.want).Abs() > c.want/10 {
				t.Errorf("interval %v, want %v", got, c.want)
			}
		})
	}
}

func TestStallCausesNoPause(t *testing.T) {
	d := newDriven(t)
	d.load(300, 16, 100*us, 20*us)
	d.load(1, 16, 100*us, time.Second)
	d.load(1, 16, 100*us, 20*us)
	d.append(1)
	if _, begun := d.Pause(); begun {
		t.Error("the log pauses after a single stall")
	}
}

func TestEndOfPause(t *testing.T) {
	for name, end := range map[string]func(d *driven, until int64){
		"its time":     func(d *driven, until int64) { d.now = until },
		"a full batch": func(d *driven, _ int64) { d.append(fullBatch) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriven(t)
			d.load(300, 16, 400*us, 500*us)
			if _, begun := d.Pause(); begun {
				t.Fatal("a pause without records")
			}
			d.append(1)
			until, begun := d.Pause()
			if _, again := d.Pause(); !begun || again || !d.ShouldHold() || d.PauseOver() {
				t.Fatalf("begun %v, again %v, holds %v, over %v", begun, again, d.ShouldHold(), d.PauseOver())
			}
			end(d, until)
			if !d.PauseOver() {
				t.Fatal("the pause goes on")
			}
			d.Resume()
			if _, begun := d.Pause(); begun || d.ShouldHold() {
				t.Errorf("after Resume: another pause %v, holds %v", begun, d.ShouldHold())
			}
		})
	}
}

func TestWhenDurableDoesNotPause(t *testing.T) {
	d := newDriven(t)
	d.load(300, 16, 400*us, 500*us)
	d.append(1)
	if _, begun := d.Pause(); !begun {
		t.Fatal("no pause")
	}
	durable := false
	d.WhenDurable(func(err error) { durable = err == nil })
	d.end(400 * us)
	if !durable {
		t.Error("the records are not durable")
	}
}
