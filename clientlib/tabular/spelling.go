package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Spelling says how numbers and dates are written, where that is ambiguous.
type Spelling struct {
	DayFirst, MonthFirst bool // of 01/02/2026
	Decimal              byte // '.' or ','; with 0, a number such as 1.234 is an error
	// Zone applies to times without a zone; nil means the local zone.
	Zone *time.Location
	// Now is when a TTL begins.
	Now time.Time
	// Never lists expiries and TTLs that mean "never", separated by commas. A date such as
	// 9999-12-31 stands for every time of that day.
	Never string
}

// isNever reports whether a text means that there is no expiry.
func (s *Spelling) isNever(text string) bool {
	if never(text) {
		return true
	}
	for word := range strings.SplitSeq(s.Never, ",") {
		word = strings.TrimSpace(word)
		if n := len(word); n > 0 && len(text) >= n && strings.EqualFold(text[:n], word) &&
			(len(text) == n || n >= len("1/1/9999") && (text[n] == 'T' || text[n] == ' ')) {
			return true
		}
	}
	return false
}

// never reports whether a text is one of the usual spellings of "no expiry".
func never(text string) bool {
	switch strings.ToLower(text) {
	case "0", "-1", "never", "none", "null", "nil", "nan", "nat", "n/a", "0.0", "-1.0", "infinity", "+infinity", "inf", "+inf":
		return true
	}
	return false
}

// The range of possible expiry times.
var (
	firstExpiry = time.Unix(1451606400, 0)                   // 2016
	lastExpiry  = firstExpiry.Add(time.Second * (1<<32 - 1)) // 2152
)

// ErrTooLate is wrapped by errors about an expiry or a TTL beyond the range of the servers.
var ErrTooLate = errors.New("too late for an expiry: the last is in February 2152")

// parseExpiry parses an expiry time. Zero means never.
func (s *Spelling) parseExpiry(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if (err != nil || s.Never != "") && s.isNever(text) {
		return time.Time{}, nil
	}
	if err != nil {
		t, err = s.parseTime(text)
	}
	switch {
	case err != nil:
		return t, fmt.Errorf("expires %q: %w", text, err)
	case !t.After(lastExpiry):
		return t, nil
	case s.isNever(t.Format(time.DateOnly)):
		return time.Time{}, nil
	}
	return t, fmt.Errorf("%[1]s is %[2]w; say --never %[1]s if it means that the record does not expire", t.Format(time.DateOnly), ErrTooLate)
}

var (
	dashes  = regexp.MustCompile(`^(\d{4})[-/.](\d{1,2})[-/.](\d{1,2})(?:[T ]+(.*))?$`)
	yearEnd = regexp.MustCompile(`^(\d{1,2})([-/.])(\d{1,2})[-/.](\d{4})(?:,?[T ]+(.*))?$`)
	clock   = regexp.MustCompile(`^(\d{1,2}):(\d{2})(?::(\d{2})(?:[.,]\d+)?)?\s*([AaPp]\.?[Mm]\.?)?\s*(Z|UTC|GMT|[-+]\d{2}(?::?\d{2})?)?$`)
)

// named are the layouts with names of months.
var named = []string{"2 Jan 2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006", "2-Jan-2006", "Jan 2 2006", "Mon, 2 Jan 2006", "20060102"}

var errDate = errors.New("this is not a date: want one such as 2026-12-31T23:59:59Z")

func (s *Spelling) parseTime(text string) (time.Time, error) {
	if t, ok := s.sinceEpoch(text); ok {
		return t, nil
	}
	if m := dashes.FindStringSubmatch(text); m != nil {
		return s.date(m[1], m[2], m[3], m[4])
	}
	if m := yearEnd.FindStringSubmatch(text); m != nil {
		a, _ := strconv.Atoi(m[1])
		b, _ := strconv.Atoi(m[3])
		switch {
		case s.DayFirst, !s.MonthFirst && (m[2] == "." || a == b || a > 12):
			return s.date(m[4], m[3], m[1], m[5])
		case s.MonthFirst, b > 12:
			return s.date(m[4], m[1], m[3], m[5])
		}
		return time.Time{}, errors.New("is the day or the month first? say --dates dmy or --dates mdy")
	}
	for _, layout := range named {
		n := strings.Count(layout, " ") + 1
		words := strings.Fields(text)
		if len(words) < n {
			continue
		}
		if t, err := time.Parse(layout, strings.Join(words[:n], " ")); err == nil {
			return s.date(strconv.Itoa(t.Year()), strconv.Itoa(int(t.Month())), strconv.Itoa(t.Day()), strings.Join(words[n:], " "))
		}
	}
	return time.Time{}, errDate
}

// sinceEpoch parses Unix time in seconds or smaller units, and the serial dates of spreadsheets.
func (s *Spelling) sinceEpoch(text string) (time.Time, bool) {
	whole, part, _ := strings.Cut(strings.Replace(text, ",", ".", 1), ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	fraction, err2 := strconv.ParseFloat("0."+part+"0", 64)
	if err != nil || err2 != nil || n < 0 {
		return time.Time{}, false
	}
	switch len(whole) {
	case 5: // days since the end of 1899, in the writer's time zone
		seconds := math.Round(fraction * 86400)
		day := time.Date(1899, 12, 30, 0, 0, 0, 0, cmp.Or(s.Zone, time.Local)).AddDate(0, 0, int(n))
		return day.Add(time.Duration(seconds) * time.Second), true
	case 9, 10:
		return time.Unix(n, 0), true
	case 13:
		return time.UnixMilli(n), true
	case 16:
		return time.UnixMicro(n), true
	case 19:
		return time.Unix(0, n), true
	}
	return time.Time{}, false
}

func (s *Spelling) date(year, month, day, rest string) (time.Time, error) {
	y, _ := strconv.Atoi(year)
	m, _ := strconv.Atoi(month)
	d, _ := strconv.Atoi(day)
	zone := s.Zone
	if zone == nil {
		zone = time.Local
	}
	var hour, minute, second int
	if rest = strings.TrimSpace(rest); rest != "" {
		c := clock.FindStringSubmatch(rest)
		if c == nil {
			return time.Time{}, errDate
		}
		hour, _ = strconv.Atoi(c[1])
		minute, _ = strconv.Atoi(c[2])
		second, _ = strconv.Atoi(c[3])
		if half := strings.ToLower(c[4]); half != "" {
			if hour < 1 || hour > 12 {
				return time.Time{}, errDate
			}
			hour %= 12
			if half[0] == 'p' {
				hour += 12
			}
		}
		switch z := strings.ReplaceAll(c[5], ":", ""); {
		case z == "":
		case z[0] != '+' && z[0] != '-':
			zone = time.UTC
		default:
			n, _ := strconv.Atoi((z[1:] + "00")[:4])
			offset := n/100*3600 + n%100*60
			if z[0] == '-' {
				offset = -offset
			}
			zone = time.FixedZone("", offset)
		}
	}
	t := time.Date(y, time.Month(m), d, hour, minute, second, 0, zone)
	if m < 1 || m > 12 || d < 1 || t.Day() != d && hour < 24 || hour > 23 || minute > 59 || second > 60 {
		return t, fmt.Errorf("there is no such date: year %d, month %d, day %d, %02d:%02d:%02d", y, m, d, hour, minute, second)
	}
	return t, nil
}

// IsTTL reports whether a text is a valid TTL.
func (s *Spelling) IsTTL(text string) bool {
	_, err := s.parseTTL(text)
	return err == nil
}

// CheckTTL returns why a text is not a valid TTL, or nil.
func (s *Spelling) CheckTTL(text string) error {
	_, err := s.parseTTL(text)
	return err
}

// parseTTL parses a TTL and returns the expiry time. Zero means never.
func (s *Spelling) parseTTL(text string) (time.Time, error) {
	if s.isNever(text) {
		return time.Time{}, nil
	}
	seconds, err := s.seconds(text)
	if err != nil {
		return time.Time{}, err
	}
	if seconds <= 0 {
		return time.Time{}, badTTL(text)
	}
	now := s.Now
	if now.IsZero() {
		now = time.Now()
	}
	if seconds = math.Ceil(seconds); seconds > lastExpiry.Sub(now).Seconds() {
		return time.Time{}, fmt.Errorf("ttl %q ends %w", text, ErrTooLate)
	}
	return now.Add(time.Duration(seconds) * time.Second).Truncate(time.Second), nil
}

var (
	// withUnit is a number of days, or a duration with one unit, which may be too large for Go.
	withUnit = regexp.MustCompile(`^(\d+)\s*([dhms])$`)
	// isoDuration is a duration of ISO 8601 without years and months, which have no fixed length.
	isoDuration = regexp.MustCompile(`^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)
	unitSeconds = [...]float64{86400, 3600, 60, 1} // of d, h, m and s
)

// seconds reads a duration: seconds, or 90m, 1h30m, 7d, or PT30S. A float does not overflow.
func (s *Spelling) seconds(text string) (float64, error) {
	n, err := s.number(text)
	if err == nil {
		return n, nil
	}
	if errors.Is(err, errDecimal) {
		return 0, fmt.Errorf("ttl %q: %w", text, err)
	}
	if m := withUnit.FindStringSubmatch(text); m != nil {
		n, _ := strconv.ParseFloat(m[1], 64) // infinite if out of range
		return n * unitSeconds[strings.Index("dhms", m[2])], nil
	}
	if m := isoDuration.FindStringSubmatch(text); m != nil {
		sum := 0.0
		for i, unit := range unitSeconds {
			n, _ := strconv.ParseFloat(m[i+1], 64) // 0 if absent
			sum += n * unit
		}
		return sum, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, badTTL(text)
	}
	return d.Seconds(), nil
}

func badTTL(text string) error {
	return fmt.Errorf("ttl %q: want seconds, or a time such as 90m, 12h or 7d", text)
}

var (
	errNumber  = errors.New("this is not a number")
	errDecimal = errors.New("is this a thousands separator or a decimal mark? say --decimal . or --decimal ,")
	errDigits  = errors.New("a spreadsheet has dropped digits: make it store the column as text")
	errWhole   = errors.New("want a whole number")
)

// normalizeNumber normalizes a number for strconv.
func (s *Spelling) normalizeNumber(text string) (string, error) {
	t := strings.NewReplacer("\u00a0", "", "\u202f", "", " ", "", "'", "", "\u2019", "", "_", "", "\u2212", "-").Replace(text)
	dots, commas := strings.Count(t, "."), strings.Count(t, ",")
	decimal := s.Decimal
	switch {
	case dots+commas == 0:
		return t, nil
	case dots > 0 && commas > 0:
		decimal = ','
		if strings.LastIndexByte(t, '.') > strings.LastIndexByte(t, ',') {
			decimal = '.'
		}
	case decimal != 0:
	case dots+commas > 1:
		decimal = '.'
		if dots > 1 {
			decimal = ','
		}
	default:
		i := strings.IndexAny(t, ".,")
		before, after := strings.TrimLeft(t[:i], "+-"), t[i+1:]
		if len(after) == 3 && len(before) > 0 && len(before) <= 3 && before[0] != '0' {
			return "", errDecimal
		}
		decimal = t[i]
	}
	group := "."
	if decimal == '.' {
		group = ","
	}
	whole, fraction, _ := strings.Cut(t, string(rune(decimal)))
	groups := strings.Split(whole, group)
	for i, g := range groups {
		if i > 0 && len(g) != 3 {
			return "", errNumber
		}
	}
	if strings.ContainsAny(fraction, ".,") {
		return "", errNumber
	}
	return strings.Join(groups, "") + "." + fraction, nil
}

func (s *Spelling) number(text string) (float64, error) {
	t, err := s.normalizeNumber(text)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseFloat(t, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, errNumber
	}
	return n, nil
}

// parseInteger parses an integer and returns its digits.
func (s *Spelling) parseInteger(text string) (string, error) {
	t, err := s.normalizeNumber(strings.TrimSpace(text))
	if err != nil {
		return "", fmt.Errorf("%q: %w", text, err)
	}
	if strings.ContainsAny(t, "eE") {
		return "", fmt.Errorf("%q: %w", text, errDigits)
	}
	digits, fraction, _ := strings.Cut(t, ".")
	if strings.Trim(fraction, "0") != "" {
		return "", fmt.Errorf("%q: %w", text, errWhole)
	}
	return strings.TrimPrefix(digits, "+"), nil
}
