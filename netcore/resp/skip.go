package resp

import "errors"

// maxSkippedWord is the length above which Redis too takes a word for a protocol error.
const maxSkippedWord = 512 << 20

// ErrSkipped is returned by Next, with their number, for bytes of a command that is being skipped.
var ErrSkipped = errors.New("the command is skipped")

// Skip reports whether the error of Next was a command above MaxBytes. If so, the next calls
// discard that command as it arrives, so that the connection can continue after it.
func (p *Parser) Skip() bool {
	if !p.overlong {
		return false
	}
	p.overlong, p.skipping, p.spans = false, true, nil
	return true
}

// skip discards the bytes up to the next word, or the line with its length.
func (p *Parser) skip(in []byte) (n, need int, err error) {
	if p.at == 0 {
		if in[0] != '$' {
			return 0, 0, Error("expected '$' in a command that is too long")
		}
		size, off, err := p.number(in, 0, "invalid bulk length")
		switch {
		case err != nil || off == 0:
			return 0, len(in) + 1, err
		case size < 0 || size > maxSkippedWord:
			return 0, 0, Error("invalid bulk length")
		}
		p.at, p.left = off+int(size)+2, p.left-1
	}
	n = min(p.at, len(in))
	p.at -= n
	p.skipping = p.at > 0 || p.left > 0
	return n, 0, ErrSkipped
}
