package login

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/access"
)

// SessionTime is the lifetime of a console login.
const SessionTime = 12 * time.Hour

// sessionMark separates the signatures of sessions from those of tokens, so that neither is valid
// as the other.
const sessionMark = "session:"

// Session returns the value of the HttpOnly cookie for a console login. Like a token, it is signed
// and not stored, so every server can verify it. It ends after SessionTime, at logout, and when the
// user's password or the token key changes. It is empty if there is no token key yet.
func (d *Authenticator) Session(who *access.Principal) string {
	if who == nil || who.Member || len(d.Rules().Tokens()) == 0 {
		return ""
	}
	return d.signed(sessionMark, who.Name, d.NewExpiry(who.Name))
}

// VerifySession returns the principal and the expiry of a session cookie, or nil if it is not
// valid.
func (d *Authenticator) VerifySession(cookie string) (who *access.Principal, end time.Time) {
	name, ends, ok := d.verified(sessionMark, cookie, d.clock.Now())
	if !ok {
		return nil, time.Time{}
	}
	return d.known.intern(&access.Principal{Name: name, How: "console"}), ends[0]
}

// signed encodes and signs a user name and times, the first of which is the expiry.
func (d *Authenticator) signed(mark, name string, times ...time.Time) string {
	text := base64.RawURLEncoding.EncodeToString([]byte(name))
	for _, t := range times {
		text += "." + strconv.FormatInt(t.Unix(), 10)
	}
	return text + "." + d.signature(d.signingKeys()[0], name, mark+text)
}

// verified decodes a signed text with the same mark, unless it has expired, was logged out or is
// from the future.
func (d *Authenticator) verified(mark, text string, now time.Time) (name string, times []time.Time, ok bool) {
	parts := strings.Split(text, ".")
	if len(parts) < 3 || len(parts) > 4 || len(d.Rules().Tokens()) == 0 {
		return "", nil, false
	}
	b, err := base64.RawURLEncoding.DecodeString(parts[0])
	if err != nil {
		return "", nil, false
	}
	last := len(parts) - 1
	for _, p := range parts[1:last] {
		seconds, err := strconv.ParseInt(p, 10, 64)
		if err != nil {
			return "", nil, false
		}
		times = append(times, time.Unix(seconds, 0))
	}
	name, content := string(b), mark+strings.Join(parts[:last], ".")
	signs := func(key []byte) bool { return hmac.Equal([]byte(parts[last]), []byte(d.signature(key, name, content))) }
	end := times[len(times)-1]
	current := now.Before(times[0]) && end.Add(-maxIssuerLead).Unix() <= d.firstExpiry(name, now)
	if !current || !slices.ContainsFunc(d.signingKeys(), signs) || d.Rules().Book().LoggedOut(name, end.Unix()) {
		return "", nil, false
	}
	return name, times, true
}

// signature depends on the user's password, too, so that a token ends with it.
func (d *Authenticator) signature(key []byte, name, text string) string {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	if u := d.Rules().User(name); u != nil && u.Key != nil {
		h.Write(u.Key.Stored)
	}
	return base64.RawURLEncoding.EncodeToString(h.Sum(nil))
}
