package login

import (
	"testing"
	"time"
)

func TestSessionsAndTokensFollowTheGivenClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for _, offset := range []time.Duration{year, -year} {
		d, _ := doorOfAnn(t)
		issued := time.Now().Add(offset)
		now := issued
		d.UseClock(func() time.Time { return now })
		cookie := d.Session(d.CheckPassword("ann", "hers"))
		header := "Bearer " + d.Token(d.VerifySession(cookie))
		for _, c := range []struct {
			age            time.Duration
			session, token bool
		}{
			{0, true, true},
			{-time.Minute, true, true},
			{tokenTime, true, false},
			{SessionTime, false, false},
			{-year, false, false},
		} {
			now = issued.Add(c.age)
			session, _ := d.VerifySession(cookie)
			token, _ := d.Recall(header)
			if renewed := d.Renew(header) != ""; (session != nil) != c.session || (token != nil) != c.token || renewed != c.token {
				t.Errorf("offset %v, age %v: session of %v, token of %v, renewed: %v", offset, c.age, session, token, renewed)
			}
		}
	}
}
