package timelimit

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParseLengthensEveryLimit(t *testing.T) {
	for text, extra := range map[string]time.Duration{"": 0, "0s": 0, "1m": time.Minute} {
		limits, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		got, defaults := reflect.ValueOf(limits), reflect.ValueOf(Default())
		for i := range got.NumField() {
			if base := defaults.Field(i).Int(); base <= 0 || got.Field(i).Int() != base+int64(extra) {
				t.Errorf("%q: %s is %v, by default %v", text, got.Type().Field(i).Name, got.Field(i), defaults.Field(i))
			}
		}
	}
}

func TestParseRefusesInvalidDurations(t *testing.T) {
	for _, text := range []string{"60", "-1s", "25h"} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), EnvExtra) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
