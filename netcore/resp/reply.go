package resp

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math"
	"strconv"
)

const (
	// maxDepth bounds the nesting of aggregates. Scripts return up to a few thousand levels.
	maxDepth = 8192
	// maxReply bounds a reply that Read holds in memory. Redis accepts commands of up to 1 GiB, and
	// sends them on to its replicas.
	maxReply = math.MaxInt32
	// maxLength bounds a length in a head, so that sums of lengths do not overflow.
	maxLength = math.MaxInt / 4
)

// Reply is a reply in RESP2 or RESP3. The zero value stands for a missing element.
type Reply struct {
	// Kind is the first byte on the wire, such as '$' or '*'.
	Kind byte
	// Text is the content of a string, status, error or number. It is nil for null and aggregates.
	Text []byte
	// Len is the number of bytes of a string, or of elements of an aggregate (two for each pair of
	// a map). It is -1 for null, and 0 for other replies.
	Len int
	// Items are the elements of an aggregate. Only Decode and Read fill them in.
	Items []Reply
	// Size is the number of bytes that were consumed.
	Size int
}

// IsNull reports whether the reply is null, in any of its three encodings.
func (r Reply) IsNull() bool { return r.Len < 0 }

// IsError reports whether the reply is an error.
func (r Reply) IsError() bool { return r.Kind == '-' || r.Kind == '!' }

// IsString reports whether Len bytes and CR LF follow the head.
func (r Reply) IsString() bool {
	return r.Len >= 0 && (r.Kind == '$' || r.Kind == '=' || r.Kind == '!')
}

// Count returns the number of elements that follow the head.
func (r Reply) Count() int {
	if r.IsString() {
		return 0
	}
	return max(r.Len, 0)
}

// At returns an element of an aggregate, or the zero Reply if there is none.
func (r Reply) At(i int) Reply {
	if i < 0 || i >= len(r.Items) {
		return Reply{}
	}
	return r.Items[i]
}

// Int returns Text as a decimal integer, or 0 if it is not one.
func (r Reply) Int() int64 {
	n, _ := strconv.ParseInt(string(r.Text), 10, 64)
	return n
}

func malformed(start []byte) error {
	return fmt.Errorf("the reply %q is not in the Redis protocol", string(start[:min(len(start), 40)]))
}

var (
	errTooDeep = fmt.Errorf("the reply is nested more than %d levels deep", maxDepth)
	errTooLong = fmt.Errorf("the reply is longer than %d bytes", maxReply)
)

// parseHead parses the first line of a reply, which ends with LF.
func parseHead(line []byte) (Reply, error) {
	if len(line) < 3 || line[len(line)-2] != '\r' {
		return Reply{}, malformed(line[:len(line)-1])
	}
	r := Reply{Kind: line[0], Size: len(line)}
	line = line[:len(line)-2]
	switch r.Kind {
	case '+', '-', ':', ',', '#', '(':
		r.Text = line[1:]
		return r, nil
	case '_':
		r.Len = -1
		return r, nil
	}
	n, err := strconv.Atoi(string(line[1:]))
	r.Len = n
	switch {
	case err != nil || n < -1 || n > maxLength:
	case r.Kind == '$' || r.Kind == '*':
		return r, nil
	case n < 0:
	case r.Kind == '~' || r.Kind == '>' || r.Kind == '!' || r.Kind == '=' && n >= len("txt:"):
		return r, nil
	case r.Kind == '%' || r.Kind == '|': // attributes count as a reply of their own
		r.Len *= 2
		return r, nil
	}
	return Reply{}, malformed(line)
}

// setBody completes a string with the Len+2 bytes that follow its head.
func (r *Reply) setBody(body []byte) error {
	if string(body[r.Len:]) != "\r\n" {
		return malformed(body)
	}
	r.Text, r.Size = body[:r.Len:r.Len], r.Size+len(body)
	return nil
}

// Cut parses the start of in without allocating: a whole scalar or string, or only the head of an
// aggregate, whose Count elements then begin rest. Text is a view into in. The error for incomplete
// input is io.ErrUnexpectedEOF.
func Cut(in []byte) (r Reply, rest []byte, err error) {
	end := bytes.IndexByte(in, '\n') + 1
	if end == 0 {
		return Reply{}, nil, io.ErrUnexpectedEOF
	}
	r, err = parseHead(in[:end])
	switch rest = in[end:]; {
	case r.IsString() && r.Len+2 > len(rest):
		err = io.ErrUnexpectedEOF
	case r.IsString():
		err = r.setBody(rest[:r.Len+2])
	}
	if err != nil {
		return Reply{}, nil, err
	}
	return r, in[r.Size:], nil
}

// Size returns the length of the first of several complete replies, or of all bytes if they do not
// begin with a complete reply.
func Size(replies []byte) int {
	rest := replies
	for left := 1; left > 0; left-- {
		r, after, err := Cut(rest)
		if left += r.Count(); err != nil || left-1 > len(after) {
			return len(replies)
		}
		rest = after
	}
	return len(replies) - len(rest)
}

// Decode parses the first reply of in with all its elements, as views into in.
func Decode(in []byte) (Reply, error) {
	return assemble(0, func() (r Reply, err error) {
		r, in, err = Cut(in)
		return r, err
	})
}

// assemble builds a reply from the parts that next returns. Items grows only as elements arrive,
// because a head can announce any number.
func assemble(depth int, next func() (Reply, error)) (Reply, error) {
	r, err := next()
	if err != nil || r.Count() == 0 {
		return r, err
	}
	if depth == maxDepth {
		return Reply{}, errTooDeep
	}
	r.Items = make([]Reply, 0, min(r.Len, 16))
	for range r.Len {
		item, err := assemble(depth+1, next)
		if err != nil {
			return Reply{}, err
		}
		r.Items, r.Size = append(r.Items, item), r.Size+item.Size
	}
	return r, nil
}

// ReadLine returns the next line that is not empty, with its terminator, and the number of bytes
// consumed. Redis sends empty lines to a replica while it prepares a snapshot. The line is valid
// until the next read.
func ReadLine(in *bufio.Reader) (line []byte, size int, err error) {
	for len(line) == 0 || string(line) == "\n" || string(line) == "\r\n" {
		var start []byte // of a line that exceeds the buffer
		for line, err = in.ReadSlice('\n'); err == bufio.ErrBufferFull; line, err = in.ReadSlice('\n') {
			if start = append(start, line...); len(start) >= maxLine {
				return nil, 0, malformed(start)
			}
		}
		if err != nil {
			return nil, 0, err
		}
		if start != nil {
			line = append(start, line...)
		}
		size += len(line)
	}
	return line, size, nil
}

// ReadHead reads only the first line of a reply, without allocating. The caller consumes the Len+2
// bytes of a string or the Count elements of an aggregate. Text is valid until the next read.
func ReadHead(in *bufio.Reader) (Reply, error) {
	line, size, err := ReadLine(in)
	if err != nil {
		return Reply{}, err
	}
	r, err := parseHead(line)
	r.Size = size
	return r, err
}

// Read reads one reply with all its elements. An error reply is not an error of Read.
func Read(in *bufio.Reader) (Reply, error) {
	left := maxReply
	return assemble(0, func() (Reply, error) {
		r, err := ReadHead(in)
		switch {
		case err != nil:
		case r.Size+r.Len > left:
			err = errTooLong
		case r.IsString():
			var body []byte
			if body, err = readBody(in, r.Len+2); err == nil {
				err = r.setBody(body)
			}
		default:
			r.Text = bytes.Clone(r.Text)
		}
		if err != nil {
			return Reply{}, err
		}
		left -= r.Size
		return r, nil
	})
}

// readBody reads n bytes. It allocates for a long string only as the bytes arrive.
func readBody(in io.Reader, n int) ([]byte, error) {
	if n <= maxLine {
		body := make([]byte, n)
		_, err := io.ReadFull(in, body)
		return body, err
	}
	var body bytes.Buffer
	_, err := io.CopyN(&body, in, int64(n))
	return body.Bytes(), err
}
