package redischeck

import (
	"bufio"
	"context"
	"fmt"
	"slices"

	"golang.org/x/time/rate"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// KeyGroup counts the keys that exceed one limit, and names the first of them.
type KeyGroup struct {
	Level    Level
	Why      string
	Count    int64
	Examples []string
}

const (
	maxExamples = 10
	// batch is the number of keys or elements that a command asks for.
	batch = 500
	// maxMeasured is the length up to which Redis measures a key at once. It serves no other client
	// meanwhile.
	maxMeasured = 10_000
)

// keyScan checks the keys of a server.
type keyScan struct {
	conn    *redisconn.Conn
	facts   *Facts
	options *Options
	db      int
}

// key is a key that is being checked.
type key struct {
	name   []byte
	kind   keystore.Kind
	length int64
}

func (s *keyScan) report(level Level, name []byte, format string, args ...any) {
	why, f := fmt.Sprintf(format, args...), s.facts
	i := slices.IndexFunc(f.Unfit, func(g KeyGroup) bool { return g.Why == why })
	if i < 0 {
		i, f.Unfit = len(f.Unfit), append(f.Unfit, KeyGroup{Level: level, Why: why})
	}
	g := &f.Unfit[i]
	g.Count++
	if len(g.Examples) < maxExamples {
		g.Examples = append(g.Examples, fmt.Sprintf("%.100q in database %d", name, s.db))
	}
}

func (s *keyScan) database(ctx context.Context, db int) error {
	if s.db != db {
		if _, err := s.conn.Do(wholekey.Words("SELECT", db)); err != nil {
			return err
		}
		s.db = db
	}
	limiter := rate.NewLimiter(rate.Inf, 1)
	if s.options.Rate > 0 {
		limiter.SetLimit(rate.Limit(s.options.Rate) / batch)
	}
	for cursor := "0"; ; {
		if err := limiter.Wait(ctx); err != nil {
			return err
		}
		r, err := s.conn.Do(wholekey.Words("SCAN", cursor, "COUNT", batch))
		if err != nil {
			return err
		}
		var keys []key
		for _, name := range r.At(1).Items {
			keys = append(keys, key{name: name.Text})
			if len(keystore.HashKey(name.Text)) < len(name.Text) {
				s.facts.Tagged++
			}
		}
		s.facts.Scanned = s.options.Done.Add(int64(len(keys)))
		if cursor, err = string(r.At(0).Text), s.check(keys); err != nil || cursor == "0" {
			return err
		}
	}
}

var lengthCommands = map[keystore.Kind]string{
	keystore.KindString: "STRLEN", keystore.KindHash: "HLEN", keystore.KindSet: "SCARD", keystore.KindSorted: "ZCARD",
	keystore.KindList: "LLEN", keystore.KindStream: "XLEN",
}

// check asks ever more costly questions about the keys that may still exceed a limit.
func (s *keyScan) check(keys []key) error {
	keys, err := s.filter(keys, func(k *key) wholekey.Command { return wholekey.Words("TYPE", k.name) }, s.checkType)
	if err == nil {
		keys, err = s.filter(keys, func(k *key) wholekey.Command { return wholekey.Words(lengthCommands[k.kind], k.name) }, s.checkLength)
	}
	if err != nil {
		return err
	}
	long := slices.DeleteFunc(slices.Clone(keys), func(k key) bool { return k.length <= maxMeasured })
	keys, err = s.filter(slices.DeleteFunc(keys, func(k key) bool { return k.length > maxMeasured }),
		func(k *key) wholekey.Command { return wholekey.Words("MEMORY", "USAGE", k.name, "SAMPLES", 0) },
		s.checkUsage)
	for _, k := range append(keys, long...) {
		if err == nil {
			err = s.checkElements(&k)
		}
	}
	return err
}

// filter sends a command for each key, and returns the keys for which keep reports true.
func (s *keyScan) filter(keys []key, ask func(*key) wholekey.Command, keep func(*key, resp.Reply) bool) (kept []key, err error) {
	commands := make([]wholekey.Command, len(keys))
	for i := range keys {
		commands[i] = ask(&keys[i])
	}
	if err := s.conn.Send(commands...); err != nil {
		return nil, err
	}
	for i := range keys {
		verb := string(commands[i][0])
		r, err := s.conn.Reply(verb)
		if optional := verb == "MEMORY" && r.IsError(); err != nil && !optional && !hasChanged(r) {
			return nil, err
		}
		if !hasChanged(r) && keep(&keys[i], r) {
			kept = append(kept, keys[i])
		}
	}
	return kept, nil
}

// hasChanged reports whether a reply says that the key has another type or node by now.
func hasChanged(r resp.Reply) bool {
	var code string
	if r.IsError() {
		_, _ = fmt.Sscan(string(r.Text), &code)
	}
	return code == "WRONGTYPE" || code == "ASK"
}

func (s *keyScan) checkType(k *key, r resp.Reply) bool {
	var known bool
	switch k.kind, known = keystore.KindNamed(string(r.Text)); {
	case string(r.Text) == keystore.KindNone.String():
	case !known:
		s.report(Problem, k.name, "the type %s is not supported", r.Text)
	case len(k.name) > engine.MaxHashKeyLen:
		s.report(Problem, k.name, "its name has more than %d bytes", engine.MaxHashKeyLen)
	case len(k.name) == 0 && k.kind != keystore.KindString:
		s.report(Problem, k.name, "%v", keystore.ErrEmptyKey)
	default:
		return true
	}
	return false
}

func (s *keyScan) checkLength(k *key, r resp.Reply) bool {
	k.length = r.Int()
	if k.kind != keystore.KindString {
		return true
	}
	s.facts.Sizes.add(k, k.length)
	switch {
	case k.length > int64(keystore.MaxItem(k.kind, s.options.MaxWrite)):
		s.report(Problem, k.name, "a string may have %d bytes", keystore.MaxItem(k.kind, s.options.MaxWrite))
	case k.length > keystore.MaxString:
		s.report(Warning, k.name, "it is imported, but GET can read only %d bytes; use GETRANGE", keystore.MaxString)
	case k.length > int64(s.options.MaxWrite):
		s.report(Warning, k.name, "it is imported, but one SET can write only %d bytes (limits.max_write)", s.options.MaxWrite)
	}
	return false
}

func (s *keyScan) checkUsage(k *key, r resp.Reply) bool {
	if r.IsError() || r.Int() > int64(s.options.MaxWrite) {
		return true
	}
	s.facts.Sizes.add(k, r.Int())
	return false
}

// checkElements reads a key in steps.
func (s *keyScan) checkElements(k *key) error {
	var total, largest int
	for at := "0"; at != ""; {
		if err := s.conn.Send(stepCommand(k, at)); err != nil {
			return err
		}
		r, err := skim(s.conn.In, 0)
		switch {
		case err != nil || hasChanged(r):
			return err
		case r.IsError():
			return fmt.Errorf("reading the key %.100q is refused: %s", k.name, r.Text)
		}
		var sizes []int
		sizes, at = parseStep(k.kind, at, r)
		for _, size := range sizes {
			total, largest = total+size, max(largest, size)
		}
	}
	s.facts.Sizes.add(k, int64(total))
	if most := keystore.MaxItem(k.kind, s.options.MaxWrite); largest+len(k.name) > most {
		s.report(Problem, k.name, "it has an element of more than %d bytes (limits.max_write)", most)
	} else if total > keystore.MaxReply {
		s.report(Warning, k.name, "it is imported, but no command can read it whole: a reply may have %d bytes", keystore.MaxReply)
	}
	return nil
}

var scanCommands = map[keystore.Kind]string{keystore.KindHash: "HSCAN", keystore.KindSet: "SSCAN", keystore.KindSorted: "ZSCAN"}

// stepCommand returns the command that reads elements from a cursor, index or ID on.
func stepCommand(k *key, at string) wholekey.Command {
	switch k.kind {
	case keystore.KindList:
		return wholekey.Words("LRANGE", k.name, at, indexAfter(at)-1)
	case keystore.KindStream:
		return wholekey.Words("XRANGE", k.name, at, "+", "COUNT", batch)
	}
	return wholekey.Words(scanCommands[k.kind], k.name, at, "COUNT", batch)
}

func indexAfter(at string) int64 { return resp.Reply{Text: []byte(at)}.Int() + batch }

// parseStep returns the sizes of the elements in the reply to stepCommand, and the next position,
// which is "" at the end.
func parseStep(of keystore.Kind, at string, r resp.Reply) (sizes []int, next string) {
	elements, width := r.Items, 1
	switch {
	case scanCommands[of] != "":
		if elements, next = r.At(1).Items, string(r.At(0).Text); next == "0" {
			next = ""
		}
		if of != keystore.KindSet {
			width = 2
		}
	case len(elements) < batch:
	case of == keystore.KindList:
		next = fmt.Sprint(indexAfter(at))
	default:
		if last, ok := keystore.ParseStreamID(elements[batch-1].At(0).Text, 0); ok && last.Less(last.Next()) {
			next = last.Next().String()
		}
	}
	for element := range slices.Chunk(elements, width) {
		sizes = append(sizes, textSize(element))
	}
	return sizes, next
}

func textSize(all []resp.Reply) (size int) {
	for _, r := range all {
		size += textSize(r.Items)
		if r.IsString() {
			size += r.Len
		}
	}
	return size
}

// skim reads a reply, but keeps only the length of a long string.
func skim(in *bufio.Reader, depth int) (resp.Reply, error) {
	const longestKept, deepest = 64, 3
	r, err := resp.ReadHead(in)
	r.Text = slices.Clone(r.Text)
	if err == nil && r.IsString() {
		if r.Len <= longestKept {
			text, _ := in.Peek(r.Len) // Discard returns the error
			r.Text = slices.Clone(text)
		}
		_, err = in.Discard(r.Len + 2)
	}
	if depth > deepest {
		err = fmt.Errorf("a reply is nested more than %d levels deep", deepest)
	}
	for len(r.Items) < r.Count() && err == nil {
		var item resp.Reply
		item, err = skim(in, depth+1)
		r.Items = append(r.Items, item)
	}
	return r, err
}
