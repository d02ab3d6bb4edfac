package membudget

import "testing"

const mib = 1 << 20

func newBudget() *Budget {
	return New(Limits{Total: 192 * mib, Replies: 64 * mib, RepliesEach: 16 * mib})
}

func fill(b *Budget, k Kind) Account {
	a := b.Account(k, nil)
	for a.Reserve(mib) {
	}
	return a
}

func TestGreedyAccountsLeaveRoomForOthers(t *testing.T) {
	b := newBudget()
	requests, subscribers := fill(b, Requests), fill(b, Subscribers)
	if requests.Held() != 48*mib || subscribers.Held() != 48*mib {
		t.Fatalf("greedy accounts hold %d and %d bytes", requests.Held(), subscribers.Held())
	}
	quiet := b.Account(Requests, nil)
	if !quiet.Reserve(Little) || quiet.Reserve(1) {
		t.Errorf("a quiet account holds %d bytes, want %d", quiet.Held(), Little)
	}
	if !b.Take(conn(1), 16*mib) {
		t.Error("replies have lost their share")
	}
	requests.Clear()
	if u := b.Usage(Requests); u.Held != Little || u.Refused != 2 {
		t.Errorf("%+v", u)
	}
}

func TestOneClaimAtATimeMayOverdraw(t *testing.T) {
	b := newBudget()
	fill(b, Input)
	first, second, small := b.Claim(Input, nil), b.Claim(Input, nil), b.Claim(Input, nil)
	if !first.Resize(30*mib) || !first.Resize(90*mib) || second.Resize(30*mib) || !first.Contended() {
		t.Fatalf("the claims hold %d and %d bytes", first.Held(), second.Held())
	}
	if !small.Resize(mib) {
		t.Error("the overdraft has used up the room for small claims")
	}
	first.Clear()
	if !second.Resize(30*mib) || second.Contended() {
		t.Error("the next claim still waits")
	}
	if u := b.Usage(Input); u.Held != (48+1+30)*mib {
		t.Errorf("%+v", u)
	}
}

func TestCreditsShareTheirLimit(t *testing.T) {
	b := newBudget()
	first, second, quiet := b.Credit(Requests, nil, 100*mib), b.Credit(Requests, nil, 100*mib), b.Account(Requests, nil)
	if !first.Reserve(48*mib) || !first.Reserve(60*mib) || !second.Reserve(40*mib) || second.Reserve(10*mib) {
		t.Fatalf("the credits hold %d and %d bytes", first.Held(), second.Held())
	}
	if u := b.Usage(Requests); u.Held != 148*mib || u.Refused != 1 {
		t.Errorf("%+v", u)
	}
	if !quiet.Reserve(Little) {
		t.Error("borrowing has used up the room for quiet accounts")
	}
	first.Release(10 * mib)
	if !second.Reserve(10 * mib) {
		t.Error("a release has not repaid the credit")
	}
	first.Release(first.Held())
	second.Release(second.Held())
	if u := b.Usage(Requests); u.Held != Little {
		t.Errorf("in the end: %+v", u)
	}
}

func TestWindowShrinksAsRepliesAreHeldOrExpected(t *testing.T) {
	b := newBudget()
	held, expected := b.HeldTally(), b.ExpectedTally()
	for range 20 << 10 {
		held.Add(1 << 10)
		expected.Add(1 << 10)
	}
	if got := b.Window(); got != 8*mib {
		t.Errorf("the window is %d bytes", got)
	}
	held.Add(100 * mib)
	if b.Window() != Guaranteed {
		t.Errorf("without memory the window is %d bytes", b.Window())
	}
	held.Add(-held.Value())
	expected.Add(-expected.Value())
	if b.Window() != 16*mib || b.Stats().Held != 0 {
		t.Errorf("the window is %d bytes with %+v", b.Window(), b.Stats())
	}
}

func TestLastQuarterOfRepliesIsForConnectionsThatHoldLittle(t *testing.T) {
	b := newBudget()
	b.Hold(conn(1), 60*mib) // a single reply may exceed the other three quarters
	b.Wait(&Request{Conn: conn(2), Bytes: 8 * mib, Done: func(bool) { t.Error("the read has no room") }})
	if b.RoomForOne(conn(1), mib) || b.TakeSpare(conn(1), mib) || b.TakeSpare(conn(2), mib) {
		t.Error("a greedy connection got more")
	}
	if !b.RoomForOne(conn(3), mib) || !b.TakeSpare(conn(3), mib) {
		t.Error("a quiet connection got nothing")
	}
	b.Hold(conn(4), 20*mib)
	if b.RoomForOne(conn(5), Guaranteed+1) || !b.RoomForOne(conn(5), Guaranteed) {
		t.Error("without memory, a connection gets exactly the guaranteed size")
	}
}

func TestHeapLimitStaysAboveTheLiveMemory(t *testing.T) {
	if low, high := heapLimit(400, 100), heapLimit(400, 400); low != 400 || high != 500 {
		t.Errorf("the limits are %d and %d", low, high)
	}
}
