package cli

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/notation"
	"pegasus/clientlib/zstd"
	"pegasus/netcore/proto"
)

// How keys and values are written by a person and shown to one, see package notation. Nothing is an
// empty key or value in each of them, so that '' leaves a range open. C escapes are what there is
// without a choice.

// encoding is one way.
type encoding = notation.Notation

var cEscapes = notation.Find(notation.Escaped)

func findEncoding(name string) (*encoding, error) {
	if e := notation.Find(name); e != nil {
		return e, nil
	}
	return nil, Usagef("encoding %q: want one of %s", name, strings.Join(notation.Names(), ", "))
}

// Part is what of a record some bytes are.
type Part int

const (
	HashKey Part = iota
	SortKey
	Value
	Parts            // how many there are
	Verbatim = Parts // no part of a record: a word as it is
)

// PartNames are those of pegic.
var PartNames = [Parts]string{"hashkey", "sortkey", "value"}

// encodingOf is the way that a part is written.
func (s *Shell) encodingOf(p Part) *encoding {
	if e := s.Encodings[p]; e != nil {
		return e
	}
	return cEscapes
}

// Bytes reads an argument that is a part of a record.
func (s *Shell) Bytes(p Part, arg string) ([]byte, error) {
	if arg == "" || p == Verbatim {
		return []byte(arg), nil
	}
	e := s.encodingOf(p)
	b, err := e.Parse(arg)
	if p == Value && e.Name == notation.Escaped && isJSON(arg) {
		// The escapes of JSON are not meant for us: a document stays one.
		if err != nil || !isJSON(string(b)) {
			return []byte(arg), nil
		}
		if string(b) != arg {
			fmt.Fprintln(s.Opt.Err, `note: the value is stored with \\ read as \ ; --encoding value=utf8 stores it as it stands`)
		}
	}
	switch {
	case err == nil:
		return b, nil
	case e.Name == notation.Escaped:
		return nil, Usagef("%q: %v", arg, err)
	}
	return nil, Usagef("%s %q is not valid %s: %v", PartNames[p], arg, e.Name, err)
}

// isJSON says whether a text is an object or an array in JSON.
func isJSON(text string) bool {
	return len(text) > 0 && (text[0] == '{' || text[0] == '[') && json.Valid([]byte(text))
}

// AllBytes is bytes for several arguments. The parts say what they are; the last ones repeat, as many as loop says.
func (s *Shell) AllBytes(args []string, loop int, parts ...Part) ([][]byte, error) {
	out := make([][]byte, len(args))
	for i, a := range args {
		p := i
		if p >= len(parts) {
			p = len(parts) - loop + (i-len(parts))%loop
		}
		b, err := s.Bytes(parts[p], a)
		if err != nil {
			return nil, err
		}
		out[i] = b
	}
	return out, nil
}

// Shown prints a part of a record. What is not in its encoding is said to be so and has C escapes.
func (s *Shell) Shown(p Part, b []byte) string {
	e := s.encodingOf(p)
	switch {
	case e.Name == notation.Escaped:
		return s.escaped(b)
	case len(b) == 0:
		return ""
	}
	text, ok := e.Show(b)
	if !ok {
		return "(no " + e.Name + ") " + s.escaped(b)
	}
	return text
}

func (s *Shell) escaped(b []byte) string {
	if s.EscapeAll {
		return proto.EscapeText(b, true)
	}
	return proto.ReadableText(b)
}

// Quoted is shown between quotes.
func (s *Shell) Quoted(p Part, b []byte) string { return `"` + s.Shown(p, b) + `"` }

func (s *Shell) EncodingCommand() *cobra.Command {
	cmd := s.Command(GroupSession, "encoding [hashkey|sortkey|value] [encoding]", "show or set how keys and values are entered and displayed", (*Call).setEncoding)
	var long strings.Builder
	long.WriteString("Show or set how keys and values are entered and displayed.\n")
	for i := range notation.All {
		fmt.Fprintf(&long, "\n  %-10s %s", notation.All[i].Name, notation.All[i].About)
	}
	cmd.Long = long.String()
	cmd.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		switch len(args) {
		case 0:
			return PartNames[:], cobra.ShellCompDirectiveNoFileComp
		case 1:
			return notation.Names(), cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return cmd
}

func (c *Call) setEncoding(args []string) error {
	switch len(args) {
	case 1:
		return Usagef("usage: encoding [hashkey|sortkey|value] [encoding]")
	case 2:
		if err := c.Encode(args[0], args[1]); err != nil {
			return err
		}
	}
	var d report.Doc
	f := d.Fields("encoding")
	for p, name := range PartNames {
		f.Set(name, c.encodingOf(Part(p)).Name)
	}
	return c.Print(&d)
}

func (s *Shell) Encode(what, name string) error {
	for p := range PartNames {
		if strings.ReplaceAll(what, "_", "") == PartNames[p] {
			e, err := findEncoding(name)
			if err == nil {
				s.Encodings[p] = e
			}
			return err
		}
	}
	return Usagef("%q: want one of %s", what, strings.Join(PartNames[:], ", "))
}

// EncodeAll takes the flag --encoding: hashkey=int32,value=utf8.
func (s *Shell) EncodeAll(text string) error {
	for _, one := range strings.Split(text, ",") {
		what, name, ok := strings.Cut(one, "=")
		if !ok {
			return Usagef("--encoding %q: want one or more of hashkey=ENCODING,sortkey=ENCODING,value=ENCODING", text)
		}
		if err := s.Encode(strings.TrimSpace(what), strings.TrimSpace(name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Shell) CompressionCommand() *cobra.Command {
	cmd := s.Command(GroupSession, "compression [set] [no|zstd]", "show or set whether values are compressed on write and decompressed on read, like the Java client does",
		(*Call).setCompression)
	cmd.ValidArgs = []string{"no", "zstd"}
	return cmd
}

func (c *Call) setCompression(args []string) error {
	if len(args) > 0 && args[0] == "set" {
		if args = args[1:]; len(args) == 0 {
			args = []string{"no"} // as pegic has it
		}
	}
	if len(args) > 0 {
		if err := c.Compress(args[0]); err != nil {
			return err
		}
		c.Disconnect() // the next command connects with it
	}
	name := "no"
	if c.compressed {
		name = "zstd"
	}
	return c.Out.Object("compression: "+name, "compression", name)
}

func (s *Shell) Compress(name string) error {
	switch strings.ToLower(name) {
	case "no":
		s.compressed = false
	case "zstd":
		s.compressed = true
	default:
		return Usagef("compression %q: want no or zstd", name)
	}
	return nil
}

// Compressor returns the session's compression of values, or nil.
func (s *Shell) Compressor() clientlib.Compressor {
	if !s.compressed {
		return nil
	}
	return zstd.New()
}
