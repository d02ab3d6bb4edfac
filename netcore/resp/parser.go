// Package resp is the codec of the protocol that Redis speaks: requests as clients of RESP2 and
// RESP3 send them, and replies in both.
package resp

import (
	"bytes"
	"fmt"
	"slices"
)

const (
	// MaxWords is how many words a command may have: 64 MiB of words with two bytes each.
	MaxWords = 1 << 23
	// maxLine bounds a command that is sent as a line of text, and the line with a length.
	maxLine = 64 << 10
	// leastWord is the shortest word on the wire: $0, CR LF, CR LF.
	leastWord = 6
)

// Error is a protocol error, after which the start of the next command is unknown. Its text is sent
// to the client.
type Error string

func (e Error) Error() string { return "Protocol error: " + string(e) }

// Parser parses the commands of a connection. It keeps its position in an incomplete command, so a
// long command is parsed only once. The zero value, with MaxBytes set, is ready.
type Parser struct {
	// MaxBytes bounds a command. It is below 2 GiB.
	MaxBytes int
	// Words of the last command, as views into what Next was given.
	Words [][]byte

	left  int    // words that are still to come
	at    int    // where they begin
	spans []span // those that came

	overlong bool // Next has failed because of MaxBytes
	skipping bool // see Skip; at is then the number of bytes before the next word
}

type span struct{ off, end int32 }

// Next parses a command at the start of in. n is its length, or 0 if it is incomplete; the next
// call must then pass the same bytes, extended to at least need. A command without words gets no
// reply.
func (p *Parser) Next(in []byte) (n, need int, err error) {
	if len(in) == 0 {
		return 0, 1, nil
	}
	if p.skipping {
		return p.skip(in)
	}
	if in[0] != '*' {
		return p.line(in)
	}
	if p.at == 0 {
		count, end, err := p.number(in, 0, "invalid multibulk length")
		switch {
		case err != nil || end == 0:
			return 0, len(in) + 1, err
		case count > MaxWords:
			return 0, 0, Error("invalid multibulk length")
		case count <= 0:
			p.Words = p.Words[:0]
			return end, 0, nil
		}
		p.left, p.at = int(count), end
	}
	for p.left > 0 {
		if need, err := p.word(in); need > 0 || err != nil {
			return 0, need, err
		}
		p.left--
	}
	p.Words = slices.Grow(p.Words[:0], len(p.spans))
	for _, s := range p.spans {
		p.Words = append(p.Words, in[s.off:s.end:s.end])
	}
	n = p.at
	p.Reset()
	return n, 0, nil
}

// Reset discards an incomplete command. Words is unchanged.
func (p *Parser) Reset() { p.at, p.left, p.spans, p.overlong = 0, 0, p.spans[:0], false }

// Release drops Words, which would keep the input in memory, and the buffers of a long command. An
// incomplete command can still be continued.
func (p *Parser) Release() {
	const keptWords = 256
	if cap(p.Words) > keptWords {
		p.Words = nil
	}
	p.Words = p.Words[:0]
	if len(p.spans) == 0 && cap(p.spans) > keptWords {
		p.spans = nil
	}
	clear(p.Words[:cap(p.Words)])
}

// word parses the next word.
func (p *Parser) word(in []byte) (need int, err error) {
	if p.at >= len(in) {
		return p.at + p.left*leastWord, p.tooLong(p.at)
	}
	if in[p.at] != '$' {
		return 0, Error(fmt.Sprintf("expected '$', got '%c'", in[p.at]))
	}
	size, off, err := p.number(in, p.at, "invalid bulk length")
	switch {
	case err != nil || off == 0:
		return len(in) + 1, err
	case size < -1 || size > int64(p.MaxBytes):
		p.overlong = size > 0 && size <= maxSkippedWord
		return 0, Error("invalid bulk length")
	}
	end := off + int(size)
	if size == -1 { // as in Apache Pegasus' proxy: an empty word, without a line ending
		p.spans = append(p.spans, span{int32(off), int32(off)})
		p.at = off
		return 0, nil
	}
	if err := p.tooLong(end); err != nil {
		return 0, err
	}
	if len(in) < end+2 {
		return end + 2 + (p.left-1)*leastWord, nil
	}
	if in[end] != '\r' || in[end+1] != '\n' {
		return 0, Error("expected CR LF behind a word")
	}
	p.spans = append(p.spans, span{int32(off), int32(end)})
	p.at = end + 2
	return 0, nil
}

func (p *Parser) tooLong(bytes int) error {
	if p.overlong = bytes > p.MaxBytes; p.overlong {
		return Error(fmt.Sprintf("the command is longer than %d bytes", p.MaxBytes))
	}
	return nil
}

// number parses the length that follows the character at at. end is the end of its line, or 0 if
// the line is incomplete.
func (p *Parser) number(in []byte, at int, wrong Error) (v int64, end int, err error) {
	if len(in)-at >= 4 { // most lengths have one digit
		if line := in[at : at+4]; line[1]-'0' <= 9 && line[2] == '\r' && line[3] == '\n' {
			return int64(line[1] - '0'), at + 4, nil
		}
	}
	i := at + 1
	for ; i < len(in) && in[i] >= '0' && in[i] <= '9' && i-at < 12; i++ {
		v = v*10 + int64(in[i]-'0')
	}
	if i > at+1 && i+1 < len(in) && in[i] == '\r' && in[i+1] == '\n' && (in[at+1] != '0' || i == at+2) {
		return v, i + 2, nil
	}
	// Accept every number that Apache Pegasus' proxy accepts.
	stop := bytes.Index(in[at:min(len(in), at+maxLine)], []byte("\r\n"))
	if stop < 0 {
		if len(in)-at >= maxLine {
			return 0, 0, wrong
		}
		return 0, 0, nil
	}
	v, ok := ParseInt(in[at+1 : at+stop])
	if !ok {
		return 0, 0, wrong
	}
	return v, at + stop + 2, nil
}

// line parses an inline command.
func (p *Parser) line(in []byte) (n, need int, err error) {
	end := bytes.IndexByte(in[:min(len(in), maxLine)], '\n')
	if end < 0 {
		if len(in) >= maxLine {
			return 0, 0, Error("too big inline request")
		}
		return 0, len(in) + 1, nil
	}
	words, ok := Split(p.Words[:0], bytes.TrimSuffix(in[:end], []byte("\r")))
	if !ok {
		return 0, 0, Error("unbalanced quotes in request")
	}
	p.Words = words
	return end + 1, 0, nil
}

// Split splits a line into words like a shell, with escapes such as "\x00" inside double quotes.
func Split(words [][]byte, line []byte) (_ [][]byte, ok bool) {
	for i := 0; ; {
		for i < len(line) && space(line[i]) {
			i++
		}
		if i == len(line) {
			return words, true
		}
		word := []byte{}
		for i < len(line) && !space(line[i]) {
			quote := line[i]
			if quote != '"' && quote != '\'' {
				word = append(word, quote)
				i++
				continue
			}
			if word, i = quoted(word, line, i+1, quote); i == 0 || i < len(line) && !space(line[i]) {
				return words, false
			}
		}
		words = append(words, word)
	}
}

func space(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' || c == 0 }

// quoted appends the text from i up to the closing quote, and returns the index after it, or 0 if
// there is none.
func quoted(word, line []byte, i int, quote byte) ([]byte, int) {
	for ; i < len(line); i++ {
		c := line[i]
		switch {
		case c == quote:
			return word, i + 1
		case c != '\\' || i+1 == len(line):
		case quote == '\'':
			if line[i+1] == '\'' {
				c = '\''
				i++
			}
		case line[i+1] == 'x' && i+3 < len(line) && hex(line[i+2]) < 16 && hex(line[i+3]) < 16:
			c = hex(line[i+2])<<4 | hex(line[i+3])
			i += 3
		default:
			i++
			c = line[i]
			if at := bytes.IndexByte([]byte("nrtba"), c); at >= 0 {
				c = "\n\r\t\b\a"[at]
			}
		}
		word = append(word, c)
	}
	return word, 0
}

func hex(c byte) byte {
	switch {
	case c >= '0' && c <= '9':
		return c - '0'
	case c|0x20 >= 'a' && c|0x20 <= 'f':
		return c | 0x20 - 'a' + 10
	}
	return 16
}
