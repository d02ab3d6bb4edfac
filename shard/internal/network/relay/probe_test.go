package relay

import (
	"errors"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

var errPending = errors.New("the probe has not ended")

func (f *fixture) probe(code proto.Code) *error {
	result := errPending
	f.Probe(f.target.Address.String(), &proto.Request{Code: code, TimeoutMS: 3000}, func(err error) { result = err })
	return &result
}

func TestProbeReportsTheCauseUntilTheServerAnswers(t *testing.T) {
	f := newFixture(t)
	f.target.accepts = false
	result, cause := f.probe(proto.CodeUnknown), errors.New("the certificate is for another name")
	f.target.link.Down(nil, cause)
	if *result != cause {
		t.Errorf("after a failed dial: %v", *result)
	}

	f.target.accepts = true
	result = f.probe(proto.CodeTTL)
	f.run(100 * time.Millisecond)
	f.target.reply(&f.target.requests[0], proto.ErrInvalidState)
	if *result != nil {
		t.Errorf("a server that is no longer the primary: %v", *result)
	}

	f.target.answers = false
	result = f.probe(proto.CodeTTL)
	f.run(5 * time.Second)
	if *result != errNoAnswer {
		t.Errorf("a silent server: %v", *result)
	}
}

func TestProbeTakesTheDetour(t *testing.T) {
	f := connected(t)
	f.detours, f.third.reaches = true, true
	f.target.vanish()
	for range 2 {
		f.probe(proto.CodeUnknown)
		f.run(5 * time.Second)
	}
	result := f.probe(proto.CodeUnknown)
	f.run(5 * time.Second)
	if *result != nil {
		t.Errorf("a server that a third one reaches: %v", *result)
	}
}
