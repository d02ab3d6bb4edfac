package httpfront

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// Request is one parsed request. It owns its memory and may be handed to another goroutine.
type Request struct {
	Method      string // GET or POST; OPTIONS if the parser lets it in
	Target      string // as sent, with the query
	ContentType string // of the body, as sent; often empty
	Origin      string // of the page whose script asks, as sent by browsers; often empty
	Accept      string // the types of answers that the client likes, as sent; often empty
	// RequestedWith is X-Requested-With, which no page can send to a server of another origin that does not allow it.
	RequestedWith string
	Authorization string // who asks, as sent: "Basic ..." or "Bearer ..."
	Cookie        string // as sent, see CookieNamed
	Host          string // the name under which the client addressed this server, as sent
	// Site says how the page that has the browser ask is related to this server, as sent by
	// browsers (Sec-Fetch-Site): "cross-site" and so on; often empty.
	Site  string
	Body  []byte
	Close bool // the client wants the connection closed after the answer

	expect bool
}

// Path returns the decoded path without empty segments and without a leading slash, the form under which handlers are
// registered: "/meta//apps/" is "meta/apps", "/" is "".
func (r *Request) Path() (string, error) {
	path, _ := r.split()
	path, err := unescape(path)
	if err != nil {
		return "", err
	}
	segments := strings.FieldsFunc(path, func(c rune) bool { return c == '/' })
	return strings.Join(segments, "/"), nil
}

// ExactQuery is Query for routes that Apache Pegasus lacks. It cuts at "&" before it decodes, so a
// value may contain that character.
func (r *Request) ExactQuery() (url.Values, error) {
	_, query := r.split()
	return url.ParseQuery(literalInQuery.Replace(query))
}

// literalInQuery escapes the characters that url.ParseQuery interprets and Query does not.
var literalInQuery = strings.NewReplacer("+", "%2B", ";", "%3B")

// Query returns the parameters; one without "=" has the value "". As Apache Pegasus does, it decodes the query as a
// whole before cutting it at "&", and leaves "+" alone. A name that occurs twice is an error there: see Duplicate.
func (r *Request) Query() (url.Values, error) {
	_, query := r.split()
	query, err := unescape(query)
	if err != nil {
		return nil, err
	}
	v := url.Values{}
	for part := range strings.SplitSeq(query, "&") {
		if part = strings.Trim(part, " "); part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		v.Add(name, value)
	}
	return v, nil
}

// Duplicate returns a name that occurs more than once in v, the first in alphabetical order, or "".
func Duplicate(v url.Values) string {
	found := ""
	for name, values := range v {
		if len(values) > 1 && (found == "" || name < found) {
			found = name
		}
	}
	return found
}

// ByBrowser reports whether a person has opened the address in a browser. All browsers ask for
// XHTML then, and hardly a program does. That it asks for HTML says nothing: the standard library
// of Java does so whatever it reads.
func (r *Request) ByBrowser() bool {
	for kind := range strings.SplitSeq(r.Accept, ",") {
		kind, _, _ = strings.Cut(kind, ";")
		if strings.EqualFold(strings.TrimSpace(kind), "application/xhtml+xml") {
			return true
		}
	}
	return false
}

// OfOtherPage reports whether a page of another server has the browser ask.
func (r *Request) OfOtherPage() bool { return r.Site == "cross-site" || r.Site == "same-site" }

// FromOtherOrigin reports whether a browser sends the request for a page of another origin.
// Browsers omit Sec-Fetch-Site on plain HTTP to other machines, so Origin counts as well.
func (r *Request) FromOtherOrigin() bool {
	return r.OfOtherPage() || r.Site == "" && r.Origin != ""
}

// CookieNamed returns the value of a cookie, "" if there is none.
func (r *Request) CookieNamed(name string) string {
	for c := range strings.SplitSeq(r.Cookie, ";") {
		if n, value, ok := strings.Cut(strings.TrimSpace(c), "="); ok && n == name {
			return value
		}
	}
	return ""
}

func (r *Request) split() (path, query string) {
	t, _, _ := strings.Cut(r.Target, "#")
	if rest, ok := strings.CutPrefix(t, "http://"); ok {
		t = rest[strings.IndexByte(rest, '/'):]
	}
	path, query, _ = strings.Cut(t, "?")
	return path, query
}

func unescape(s string) (string, error) {
	if !strings.Contains(s, "%") {
		return s, nil
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] != '%' {
			out = append(out, s[i])
			continue
		}
		if i+2 >= len(s) {
			return "", fmt.Errorf("httpfront: partial escape at the end of %.60q", s)
		}
		b, err := strconv.ParseUint(s[i+1:i+3], 16, 8)
		if err != nil {
			return "", fmt.Errorf("httpfront: %q is not a hex value", s[i+1:i+3])
		}
		out = append(out, byte(b))
		i += 2
	}
	return string(out), nil
}
