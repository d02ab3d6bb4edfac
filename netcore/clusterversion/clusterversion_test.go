package clusterversion

import (
	"errors"
	"strings"
	"testing"
)

func TestRefusalsNameTheRemedy(t *testing.T) {
	if err := errors.Join(Require(Latest, Latest, "x"), StampOf(Latest).Check("x"), Stamp{}.Check("x")); err != nil {
		t.Error(err)
	}
	if err := Require(Baseline, HistoryChecksums, "x"); err == nil || !strings.Contains(err.Error(), "1.4.0 or later and run finalize_upgrade") {
		t.Errorf("a feature before the finalization: %v", err)
	}
	if err := (Stamp{Latest + 1, "9.0.0"}).Check("x"); !errors.Is(err, ErrProgramTooOld) || !strings.Contains(err.Error(), "release 9.0.0") {
		t.Errorf("newer data: %v", err)
	}
}
