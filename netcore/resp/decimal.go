package resp

// A float64 holds every number of up to maxExactDigits digits.
const (
	maxExactDigits  = 15
	maxExactDecimal = 1e15
)

// parseDecimal reads a few digits with an optional point. Both operands of its division are exact,
// so the result is rounded as by strconv.ParseFloat.
func parseDecimal(s []byte) (f float64, ok bool) {
	if len(s) == 0 || len(s) > maxExactDigits {
		return 0, false
	}
	digits, scale := int64(0), int64(0)
	for i, c := range s {
		switch {
		case c-'0' <= 9:
			digits, scale = 10*digits+int64(c-'0'), 10*scale
		case c == '.' && scale == 0 && i > 0:
			scale = 1
		default:
			return 0, false
		}
	}
	return float64(digits) / float64(max(scale, 1)), true
}
