package relay

import (
	"bytes"
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

func TestPrefixPrecedesTheArguments(t *testing.T) {
	for name, f := range map[string]*fixture{"queued": newFixture(t), "sent at once": connected(t)} {
		req := &proto.Request{Code: proto.CodeTransactionStep, GPID: part, Args: []byte("payload")}
		f.CallWithPrefix(f.target.Address.String(), true, []byte("head, "), req, func([]byte) {})
		f.run(turn)
		if got := f.target.requests; len(got) != 1 || string(got[0].Args) != "head, payload" {
			t.Errorf("%s: the server got %+v", name, got)
		}
		if unsent := f.target.link.unsent; unsent != 0 {
			t.Errorf("%s: %d bytes count as unsent", name, unsent)
		}
	}
}

func TestFrameInPiecesEqualsTheCopiedFrame(t *testing.T) {
	f := frame{code: proto.CodeTransactionStep, gpid: part, prefix: []byte("head"), args: []byte("payload"), user: "ann"}
	head, tail := f.around()
	if got, want := slices.Concat(head, f.args, tail), f.appendTo(nil); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
