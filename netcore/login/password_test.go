package login

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xdg-go/scram"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

const clientAddress = "127.0.0.1:1"

// frozenDoor is a door whose limiter sees a fixed time and whose timers fire on request.
type frozenDoor struct {
	*Authenticator
	t      *testing.T
	now    time.Time
	timers []func()
	dialog Dialog
}

func newFrozenDoor(t *testing.T) *frozenDoor {
	d := &frozenDoor{Authenticator: annsDoor(t), t: t, now: time.Now()}
	d.Attempts.now = func() time.Time { return d.now }
	d.Attempts.after = func(_ time.Duration, fn func()) { d.timers = append(d.timers, fn) }
	return d
}

// setPasswords replaces the users; raw derives their keys without SASLprep.
func (d *frozenDoor) setPasswords(raw bool, pairs ...string) {
	book := &access.Snapshot{Revision: 2}
	for i := 0; i < len(pairs); i += 2 {
		key, err := NewKey(pairs[i], pairs[i+1])
		if raw {
			key, err = KeyOf(pairs[i], pairs[i+1], []byte("salt"))
		}
		if err != nil {
			d.t.Fatal(err)
		}
		book.Users = append(book.Users, access.User{Name: pairs[i], Key: key})
	}
	d.Install(book)
}

func (d *frozenDoor) try(name, password string) (*access.Principal, time.Duration) {
	d.t.Helper()
	p := d.PasswordAttempt(clientAddress, name, password)
	if !d.Attempts.Begin(&p.Attempt) {
		d.t.Fatalf("%s has to wait for a slot", name)
	}
	who := p.Check()
	return who, d.Attempts.End(&p.Attempt, who == nil)
}

// failSCRAM fails attempts whose password is unknown until no slot is left, and counts them.
func (d *frozenDoor) failSCRAM(user string) (n int) {
	for a := (&Attempt{User: user, host: hostOf(clientAddress)}); d.Attempts.Begin(a); n++ {
		d.Attempts.End(a, true)
	}
	return n
}

func TestRetriesOfAnOldPasswordAreNoGuesses(t *testing.T) {
	d := newFrozenDoor(t)
	for range 4 * slotsPerHost {
		if who, wait := d.try("ann", "old"); who != nil || wait > repeatWait {
			t.Fatalf("the old password: %v after %v", who, wait)
		}
	}
	if who, wait := d.try("ann", "hers"); who == nil || wait != 0 {
		t.Errorf("the right password: %v after %v", who, wait)
	}
	if _, wait := d.try("ann", "typo"); wait != 0 {
		t.Errorf("the second wrong password waits %v", wait)
	}
	d.setPasswords(false, "ann", "old")
	if who, _ := d.try("ann", "old"); who == nil {
		t.Error("a refused password stays refused after it was set")
	}
}

func TestGuessesAreLimited(t *testing.T) {
	d := newFrozenDoor(t)
	d.setPasswords(false, "ann", "hers", "bob", "his")
	d.try("ann", "hers")
	var last time.Duration
	for i := range freeRefusals + slotsPerUser {
		_, wait := d.try("ann", fmt.Sprint("guess", i))
		if wait < last || (wait == 0) != (i < freeRefusals) {
			t.Fatalf("guess %d waits %v after %v", i, wait, last)
		}
		last = wait
	}
	right := d.PasswordAttempt(clientAddress, "ann", "hers")
	if last != longestWait || d.Attempts.Begin(&right.Attempt) || right.Remembered() != nil {
		t.Errorf("guessing can go on after a delay of %v", last)
	}
	if d.PasswordAttempt("127.0.0.2:1", "ann", "hers").Remembered() == nil {
		t.Error("another host has to wait")
	}
	if who, wait := d.try("bob", "his"); who == nil || wait != 0 {
		t.Errorf("another user: %v after %v", who, wait)
	}
	d.timers[0]()
	if who, wait := d.try("ann", "hers"); who == nil || wait != 0 {
		t.Errorf("with a free slot: %v after %v", who, wait)
	}
	d.now = d.now.Add(refusalsFor + time.Second)
	if _, wait := d.try("ann", "typo"); wait != 0 {
		t.Errorf("much later, a wrong password waits %v", wait)
	}
}

func TestGuessesAcrossUsersAreLimited(t *testing.T) {
	d, total := newFrozenDoor(t), 0
	for i := range 100 {
		total += d.failSCRAM(fmt.Sprint("user", i))
	}
	if total != freeRefusals+slotsPerHost {
		t.Errorf("%d guesses at a time", total)
	}
	for i := range 2 * maxHosts {
		a := &Attempt{host: fmt.Sprint("host", i)}
		d.Attempts.Begin(a)
		d.Attempts.End(a, true)
	}
	if n := len(d.Attempts.hosts); n > maxHosts {
		t.Errorf("%d hosts are remembered", n)
	}
}

func TestEachReasonIsLoggedOnce(t *testing.T) {
	d := newFrozenDoor(t)
	logs := func(reason string) bool { return d.Attempts.ShouldLog(clientAddress, errors.New(reason)) }
	if !logs("clock") || logs("clock") || !logs("key") {
		t.Error("want the first refusal of each reason")
	}
	for i := range maxLogged {
		logs(fmt.Sprint(i))
	}
	if logs("flood") {
		t.Error("the number of lines is not limited")
	}
	d.now = d.now.Add(logPeriod)
	if !logs("clock") {
		t.Error("a reason is never repeated")
	}
}

func TestBasicHeader(t *testing.T) {
	d := newFrozenDoor(t)
	d.setPasswords(false, "a", "b:x", "a:b", "y:z", "ann", "hers")
	for credentials, want := range map[[2]string]string{
		{"a", "b:x"}: "a", {"a:b", "y:z"}: "a:b", {"ann", "hers"}: "ann",
		{"a:b", "y"}: "", {"ann", "his"}: "", {"bob", "hers"}: "", {"ann:hers", ""}: "", {"", ""}: "",
	} {
		header := strings.Replace(basicAuth(credentials[0], credentials[1]), "Basic", "basic", 1)
		p := d.BasicAttempt(clientAddress, header)
		if who, known := d.Recall(header); who != nil || known || p.Remembered() != nil {
			t.Errorf("%q is accepted before the check", credentials)
		}
		who := p.Check()
		if (who == nil) != (want == "") || who != nil && who.Name != want || p.Remembered() != who {
			t.Errorf("%q: %v, then %v; want %q", credentials, who, p.Remembered(), want)
		}
	}
	for _, h := range []string{"", "Basic", "Basic !", "Digest x", "Bearer x.y.z"} {
		if who, known := d.Recall(h); who != nil || !known {
			t.Errorf("%q: %v, %v", h, who, known)
		}
	}
	d.setPasswords(false, "ann", "another")
	if p := d.BasicAttempt(clientAddress, basicAuth("ann", "hers")); p.Remembered() != nil || p.Check() != nil {
		t.Error("the former password is accepted")
	}
}

const composed, decomposed = "caf\u00e9", "cafe\u0301"

func TestSASLprep(t *testing.T) {
	d := newFrozenDoor(t)
	for _, c := range []struct {
		raw        bool
		set, typed string
		want       bool
	}{
		{false, composed, decomposed, true},
		{false, decomposed, composed, true},
		{false, decomposed, decomposed, true},
		{false, "\U0001f511\u00a0", "\U0001f511\u00a0", true}, // SASLprep rejects it
		{false, composed, "cafe\u0300", false},
		{true, decomposed, decomposed, true},
		{true, composed, decomposed, true},
		{true, decomposed, "cafe\u0300", false},
	} {
		// The password serves as the name as well, in the form in which it is stored.
		name := map[bool]string{false: composed, true: c.set}[c.raw]
		d.setPasswords(c.raw, name, c.set)
		who, err := enter(t, d.Authenticator, decomposed, c.typed)
		if (err == nil) != c.want || c.want && who.Name != name {
			t.Errorf("SCRAM, %+v: %v, %v", c, who, err)
		}
		if who := d.CheckPassword(decomposed, c.typed); (who != nil) != c.want {
			t.Errorf("plain password, %+v: %v", c, who)
		}
	}
}

func TestSASLprepWithStandardClient(t *testing.T) {
	d := newFrozenDoor(t)
	d.setPasswords(false, "ann", "I\u00adX")
	theirs, err := scram.SHA256.NewClient("ann", "\u2168", "")
	if err != nil {
		t.Fatal(err)
	}
	talk := theirs.NewConversation()
	if _, err := Join(standardClient{talk}, func(q *proto.NegotiationRequest) (*proto.NegotiationResponse, error) {
		r, _, err := d.Answer(&d.dialog, q)
		return r, err
	}); err != nil || !talk.Valid() {
		t.Error(err)
	}
}

type standardClient struct{ talk *scram.ClientConversation }

func (standardClient) Name() string   { return SCRAM }
func (c standardClient) Begin() Proof { return c }

func (c standardClient) Step(challenge []byte) ([]byte, error) {
	answer, err := c.talk.Step(string(challenge))
	return []byte(answer), err
}

func (c standardClient) Accepted(final []byte) error {
	_, err := c.Step(final)
	return err
}

// A server that does not know the extension has only keys of raw passwords, and wants one proof.
func TestRawPasswordWithoutTheExtension(t *testing.T) {
	key, err := KeyOf("ann", decomposed, []byte("salt"))
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPassword("ann", decomposed)
	if err != nil {
		t.Fatal(err)
	}
	proof := p.Begin()
	first, _ := proof.Step(nil)
	hello, err := parseClientFirst(string(first))
	if err != nil {
		t.Fatal(err)
	}
	c := challenge{hello.nonce + "more", key.Salt, iterations}
	final, _ := proof.Step([]byte(c.String()))
	unsigned, given, err := parseFinal(string(final))
	if err != nil || unsigned != finalOf(hello.header, c.nonce) ||
		!proves(key.Stored, given, hello.bare+","+c.String()+","+unsigned) {
		t.Errorf("%s: %v", final, err)
	}
}
