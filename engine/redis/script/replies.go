package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"

	"pegasus/netcore/resp"
)

// readReply converts the first reply of a host to a Lua value.
func (m *machine) readReply(reply []byte) (v lua.LValue, rest []byte) {
	r, rest, err := resp.Cut(reply)
	switch {
	case err != nil:
		m.stop(ErrHost)
	case r.Kind == ':':
		return lua.LNumber(r.Int()), rest
	case r.Kind == '+':
		return m.tagged("ok", m.stringOf(r.Text)), rest
	case r.Kind == '-':
		return m.tagged("err", m.stringOf(r.Text)), rest
	case r.Kind == ',':
		f, _ := parseNumber(string(r.Text))
		return m.tagged("double", lua.LNumber(f)), rest
	case r.Kind == '_':
		return lua.LNil, rest
	case r.IsNull():
		return lua.LFalse, rest
	case r.Kind == '$':
		return m.stringOf(r.Text), rest
	case r.Kind == '=':
		text := m.tagged("format", m.stringOf(r.Text[:3]))
		m.setEntry(text, lua.LString("string"), m.stringOf(r.Text[4:]))
		return m.tagged("verbatim_string", text), rest
	case r.Kind == '*':
		t := m.newTable(r.Len)
		for i := range r.Len {
			v, rest = m.readReply(rest)
			t.RawSetInt(i+1, v)
		}
		return t, rest
	}
	t, tag, n := m.newTable(0), "set", r.Len
	if r.Kind == '%' {
		tag, n = "map", r.Len/2
	}
	for range n {
		var key lua.LValue
		key, rest = m.readReply(rest)
		if tag == "map" {
			v, rest = m.readReply(rest)
		} else {
			v = lua.LTrue
		}
		m.rawSet(t, key, v)
	}
	return m.tagged(tag, t), rest
}

// maxReplyDepth ends the conversion of a table that contains itself.
const maxReplyDepth = 1000

// writeReply converts a script's result. The reply began at offset start of w.
func (m *machine) writeReply(w *resp.Writer, v lua.LValue, start, depth int) {
	m.reserve(len(w.B) - start)
	m.work(m.stepCost)
	switch v := v.(type) {
	case lua.LString:
		w.Text(string(v))
	case lua.LNumber:
		w.Int(truncate(float64(v)))
	case lua.LBool:
		switch {
		case m.v3 && w.V3 && bool(v):
			w.B = append(w.B, "#t\r\n"...)
		case m.v3 && w.V3:
			w.B = append(w.B, "#f\r\n"...)
		case m.v3 || bool(v):
			w.Yes(bool(v))
		default:
			w.Null()
		}
	case *lua.LTable:
		if depth >= maxReplyDepth {
			w.Error("ERR reached lua stack limit")
		} else if !writeTagged(w, v) {
			m.writeCollection(w, v, start, depth+1)
		}
	default:
		w.Null()
	}
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// writeTagged writes a table that represents a scalar reply, and reports whether it is one.
func writeTagged(w *resp.Writer, t *lua.LTable) bool {
	if text, ok := t.RawGetString("err").(lua.LString); ok {
		w.Error(string(text))
	} else if text, ok := t.RawGetString("ok").(lua.LString); ok {
		w.Status(oneLine.Replace(string(text)))
	} else if n, ok := t.RawGetString("double").(lua.LNumber); ok && n != n {
		w.Decimal([]byte("nan"))
	} else if ok {
		w.Double(float64(n))
	} else if text, ok := t.RawGetString("big_number").(lua.LString); ok && w.V3 {
		w.B = append(w.B, "("+oneLine.Replace(string(text))+"\r\n"...)
	} else if ok {
		w.Text(oneLine.Replace(string(text)))
	} else {
		verbatim, ok := t.RawGetString("verbatim_string").(*lua.LTable)
		return ok && writeVerbatim(w, verbatim)
	}
	return true
}

func writeVerbatim(w *resp.Writer, t *lua.LTable) bool {
	format, hasFormat := t.RawGetString("format").(lua.LString)
	text, hasText := t.RawGetString("string").(lua.LString)
	if !hasFormat || !hasText {
		return false
	}
	w.Verbatim(string(text))
	if w.V3 {
		copy(w.B[len(w.B)-len(text)-len("txt:\r\n"):][:3], format[:min(len(format), 3)]+"   ")
	}
	return true
}

func (m *machine) writeCollection(w *resp.Writer, t *lua.LTable, start, depth int) {
	entries, isMap := t.RawGetString("map").(*lua.LTable)
	if !isMap {
		entries, _ = t.RawGetString("set").(*lua.LTable)
	}
	count := 0
	if entries == nil {
		for element(t, count+1) != lua.LNil {
			count++
		}
		m.work(count)
		w.Array(count)
		for i := range count {
			m.writeReply(w, element(t, i+1), start, depth)
		}
		return
	}
	for range m.entries(entries) {
		count++
	}
	if isMap {
		w.Map(count)
	} else {
		w.Set(count)
	}
	for key, v := range m.entries(entries) {
		m.writeReply(w, key, start, depth)
		if isMap {
			m.writeReply(w, v, start, depth)
		}
	}
}
