package login

import (
	"strings"
	"time"

	"pegasus/netcore/access"
)

// Logins of HTTP. Each request brings them in its header Authorization: a user and a password
// (Basic), or a token of the console (Bearer).

// tokenTime is how long a token of the console is good.
const tokenTime = 5 * time.Minute

// Recall reads the header Authorization without much work. With known false it has a password,
// for BasicAttempt.
func (d *Authenticator) Recall(header string) (who *access.Principal, known bool) {
	if d == nil || d.Mode() == access.Off || header == "" {
		return nil, true
	}
	if token, ok := cutScheme(header, "Bearer"); ok {
		return d.bearer(token, d.clock.Now()), true
	}
	return nil, len(d.parseBasic(header)) == 0
}

func cutScheme(header, scheme string) (rest string, ok bool) {
	first, rest, _ := strings.Cut(header, " ")
	return strings.TrimSpace(rest), strings.EqualFold(first, scheme)
}

// Token returns the token that a meta server's console issues to a user whose login lasts until a
// time. Other servers accept it in place of a password for a few minutes. It is empty if the ACL
// snapshot has no signing key.
func (d *Authenticator) Token(who *access.Principal, end time.Time) string {
	if d == nil || who == nil || who.Member || len(d.Rules().Tokens()) == 0 {
		return ""
	}
	return d.signed(tokenMark, who.Name, sooner(d.clock.Now().Add(tokenTime), end), end)
}

// Renew returns a fresh token for one in the header Authorization that is good, until the login
// ends from which it comes.
func (d *Authenticator) Renew(header string) string {
	token, _ := cutScheme(header, "Bearer")
	name, times, ok := d.verified(tokenMark, token, d.clock.Now())
	if !ok || len(times) != 2 {
		return ""
	}
	return d.signed(tokenMark, name, sooner(d.clock.Now().Add(tokenTime), times[1]), times[1])
}

func sooner(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

const tokenMark = "token:"

func (d *Authenticator) bearer(token string, now time.Time) *access.Principal {
	name, _, ok := d.verified(tokenMark, token, now)
	if !ok {
		return nil
	}
	return d.known.intern(&access.Principal{Name: name, How: "console"})
}
