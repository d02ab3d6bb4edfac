package state

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/access"
)

// Logouts and rotations of the token key travel as SetOption, which meta servers of earlier
// releases apply without stopping. They keep the options, so the logouts take effect there as soon
// as they are upgraded.
const (
	// optLogout is followed by "EXPIRY.USER". The value is the argument now of Logout.
	optLogout = "access.logout."
	// optLogoutsThrough is followed by the same, and stands for all logins up to that expiry.
	optLogoutsThrough = "access.logouts_through."
	// optTokenKey holds the Unix time of the last rotation.
	optTokenKey = "access.token_key_rotated"
)

// maxLogouts bounds the logouts that are listed for a user. Beyond it, the oldest one also ends the
// user's logins that are older still.
const maxLogouts = 32

// Logout returns the command that ends a user's login, and forgets the logouts of logins that had
// expired by now. Times are Unix seconds.
func Logout(user string, expiry, now int64) *SetOption {
	return &SetOption{Key: logoutKey(optLogout, user, expiry), Value: strconv.FormatInt(now, 10)}
}

// RotateTokenKey returns the command that replaces access.Snapshot.Tokens, which ends all logins.
func RotateTokenKey(key []byte, now int64) *SetOption {
	return &SetOption{Key: optTokenKey, Value: strconv.FormatInt(now, 10), Secret: string(key)}
}

func logoutKey(prefix, user string, expiry int64) string {
	return prefix + strconv.FormatInt(expiry, 10) + "." + user
}

func parseLogoutKey(prefix, key string) (user string, expiry int64, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return "", 0, false
	}
	number, user, _ := strings.Cut(rest, ".")
	expiry, err := strconv.ParseInt(number, 10, 64)
	return user, expiry, err == nil
}

// tokensChanged updates the ACL snapshot after an option about tokens was set.
func (s *State) tokensChanged(c *SetOption, d *Delta) {
	b := *s.Access()
	switch {
	case c.Key == optTokenKey && c.Secret != "":
		b.Tokens = []byte(c.Secret)
	case strings.HasPrefix(c.Key, optLogout):
		now, _ := strconv.ParseInt(c.Value, 10, 64) // 0 expires nothing
		b.Logouts = s.readLogouts(now)
		s.writeLogouts(b.Logouts)
	default:
		return
	}
	b.Revision = s.revision
	s.book, d.Book = &b, true
}

// readLogouts collects the logouts in the options whose logins have not expired by now.
func (s *State) readLogouts(now int64) (list []access.Logouts) {
	users := map[string]access.Logouts{}
	for key := range s.options {
		if user, expiry, ok := parseLogoutKey(optLogout, key); ok && expiry > now {
			l := users[user]
			l.Expiries = append(l.Expiries, expiry)
			users[user] = l
		} else if user, expiry, ok := parseLogoutKey(optLogoutsThrough, key); ok && expiry > now {
			l := users[user]
			l.Through = max(l.Through, expiry)
			users[user] = l
		}
	}
	for _, user := range slices.Sorted(maps.Keys(users)) {
		l := users[user]
		l.User = user
		slices.Sort(l.Expiries)
		if excess := len(l.Expiries) - maxLogouts; excess > 0 {
			l.Through, l.Expiries = max(l.Through, l.Expiries[excess-1]), l.Expiries[excess:]
		}
		list = append(list, l)
	}
	return list
}

// writeLogouts removes the options that a result of readLogouts has dropped or merged.
func (s *State) writeLogouts(list []access.Logouts) {
	maps.DeleteFunc(s.options, func(key, _ string) bool {
		return strings.HasPrefix(key, optLogout) || strings.HasPrefix(key, optLogoutsThrough)
	})
	for _, l := range list {
		if l.Through > 0 {
			s.options[logoutKey(optLogoutsThrough, l.User, l.Through)] = ""
		}
		for _, expiry := range l.Expiries {
			s.options[logoutKey(optLogout, l.User, expiry)] = ""
		}
	}
}

// describeTokenOption is the text of SetOption.tell; ok is false for other options.
func describeTokenOption(key string) (text string, ok bool) {
	if key == optTokenKey {
		return "the token key was rotated, which ended all console logins", true
	}
	return "", strings.HasPrefix(key, optLogout) // logouts would crowd out other events
}

// withoutTokenKey returns a copy of a book that cannot sign tokens. The next leader adds a new key.
func withoutTokenKey(b *access.Snapshot) *access.Snapshot {
	if b == nil {
		return nil
	}
	stripped := *b
	stripped.Tokens = nil
	return &stripped
}
