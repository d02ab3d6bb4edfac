package state

import (
	"reflect"
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func identifiedCreate(id proto.RequestID, name string) *Command {
	options := proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 1}
	return &Command{ID: id, Body: &CreateApp{Request: proto.CreateAppRequest{AppName: name, Options: options}}}
}

func reloaded(t *testing.T, s *State) *State {
	t.Helper()
	back, err := ReadSnapshot(s.AppendSnapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	return back
}

func TestReceiptFormat(t *testing.T) {
	full := Result{Err: proto.ErrBusy, AppID: 1, Hint: "why", OldCount: 2, OldFlag: true, Job: 3, Backup: 4, Dup: 5, OldLevel: proto.LevelSteady}
	s, record := New(), Command{ID: proto.RequestID{Random: 7, Digest: -1}, Body: &RecordResult{Result: full}}
	encoded := AppendCommand(nil, &record)
	parsed, err := ParseCommand(encoded)
	if err != nil {
		t.Fatal(err)
	}
	s.ApplyAt(1, &parsed, new(Delta))
	checkGolden(t, "receipt_v7.txt", []string{"RecordResult", "snapshot"}, [][]byte{encoded, s.AppendSnapshot(nil)})
	if got, settled := reloaded(t, s).Receipt(record.ID); !settled || !reflect.DeepEqual(got, full) {
		t.Errorf("the receipt has %+v, want %+v", got, full)
	}
}

func TestReceiptsStoreEveryFieldOfAResult(t *testing.T) {
	for f := range reflect.TypeFor[Result]().Fields() {
		if f.Tag.Get("thrift") == "" && f.Name != "Config" {
			t.Errorf("%s has no thrift tag, so the answer to a repeat would lack it", f.Name)
		}
	}
}

func TestRepeatIsNeverAppliedWhateverWasEvicted(t *testing.T) {
	s, d := New(), new(Delta)
	create := identifiedCreate(proto.RequestID{Random: -1}, "t")
	first := s.Apply(create, d)
	s.Apply(&Command{Body: &DropApp{Request: proto.DropAppRequest{AppName: "t"}}}, d)
	for later := int64(1); later <= 2*ReceiptsKept; later++ {
		s.Apply(&Command{ID: proto.RequestID{Random: later, After: s.Receipts()}, Body: &RecordResult{}}, d)
		if later%(ReceiptsKept-1) <= 1 {
			s = reloaded(t, s)
		}
		want := first
		if later >= ReceiptsKept {
			want = Result{Err: proto.ErrExpired}
		}
		if got := s.Apply(create, d); !reflect.DeepEqual(got, want) || s.AppByName("t") != nil {
			t.Fatalf("after %d later changes the repeat has the result %+v, want %+v and no table", later, got, want)
		}
	}
	if kept, indexed := len(s.receipts.kept), len(s.receipts.numbers); kept != ReceiptsKept || indexed != kept {
		t.Errorf("%d receipts are kept and %d indexed", kept, indexed)
	}
}

func TestIDOfAnotherRequestOrStateIsRefused(t *testing.T) {
	s, d := New(), new(Delta)
	s.Apply(identifiedCreate(proto.RequestID{Random: 1, Digest: 1}, "first"), d)
	for _, id := range []proto.RequestID{{Random: 1, Digest: 2}, {Random: 2, After: 2}} {
		if got := s.Apply(identifiedCreate(id, "second"), d); got.Err != proto.ErrExpired || got.AppID != 0 || s.AppByName("second") != nil {
			t.Errorf("%+v has the result %+v", id, got)
		}
	}
}

func TestReceiptsHaveABoundedSize(t *testing.T) {
	s := New()
	s.Apply(&Command{ID: proto.RequestID{Random: 1}, Body: &RecordResult{Result{Hint: strings.Repeat("x", 1<<20)}}}, new(Delta))
	if n := len(reloaded(t, s).AppendSnapshot(nil)); n > 2*maxReceiptHint {
		t.Errorf("a snapshot with one receipt has %d bytes", n)
	}
}
