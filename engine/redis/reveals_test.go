package redis

import (
	"go/scanner"
	"go/token"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// twins fill two stores that a user without the read permission must not be able to tell apart.
// They have the same keys, lengths, expiries and stream IDs, and the same fields and members as far
// as the generated commands name them. All values differ.
var twins = [2]string{
	`set @s 10 exat 4000000000; hset @h f 1 hidden 1; sadd @e m hidden; rpush @l a b; pfadd @p a
	zadd @z 1 a 2 b 3 0hidden; geoadd @g 10 20 a 11 21 b; xadd @x 1-1 f v; xadd @x 2-1 f v`,
	`set @s 27 exat 4000000000; hset @h f 2 secret 3; sadd @e m secret; rpush @l c a; pfadd @p a
	zadd @z 5 a 0 b 1 zhidden; geoadd @g 12 22 a 10 20 b; xadd @x 1-1 g w; xadd @x 2-1 g w`,
}

// twinProbes show what such a user can find out after a command.
const twinProbes = `exists @s @h @e @l @z @g @x @d; strlen @s; hlen @h; hexists @h f; scard @e; sismember @e m; llen @l
	zcard @z; zrem @z a; zrem @z b; zrem @g a; xlen @x; pexpiretime @s; pexpiretime @z`

// optionWords returns the words that the sources of this package could take for options, so that a
// new option is tried without being listed here.
func optionWords(t *testing.T) (words []string) {
	files, err := filepath.Glob("*.go")
	testenv.Must(t, err)
	isOption := regexp.MustCompile(`^"[A-Za-z]{2,12}"$`)
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		source, err := os.ReadFile(file)
		testenv.Must(t, err)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if isOption.MatchString(text) {
				words = append(words, strings.ToLower(strings.Trim(text, `"`)))
			}
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}

var twinOperands = strings.Fields("0 1 2 3 -1 10 20 27 a b c f m v [a (b - + 1-1 @s @h @e @l @z @g @x")

func newTwins(t *testing.T) (pair [2]*bench) {
	for i, fill := range twins {
		pair[i] = newBench(t)
		for _, step := range redistest.CommandList(fill, "t") {
			pair[i].do(step)
		}
	}
	return pair
}

func twinRequest(t *testing.T, line string) *proto.RedisRequest {
	return request(t, false, strings.ReplaceAll(line, "@", "{t}"))
}

// previews returns the replies of the twins to a call, and stores nothing.
func previews(t *testing.T, pair [2]*bench, line string) (replies [2]string) {
	for i, b := range pair {
		b.work.Evaluate(twinRequest(t, line))
		replies[i] = string(b.work.Out.B)
	}
	return replies
}

// variants returns calls that differ from a sample by their operands, or by an option to which the
// command answers otherwise than to an arbitrary word.
func variants(t *testing.T, sample string, options []string) []string {
	lines, words, r, pair := []string{sample}, strings.Fields(sample), rand.New(rand.NewPCG(1, 2)), newTwins(t)
	for range 100 {
		other := slices.Clone(words)
		for i := 2; i < len(other); i++ {
			if r.IntN(2) == 0 {
				other[i] = twinOperands[r.IntN(len(twinOperands))]
			}
		}
		lines = append(lines, strings.Join(other, " "))
	}
	for at := 2; at <= len(words); at++ {
		for _, operand := range []string{"", " 10"} {
			with := func(word string) string {
				return strings.Join(slices.Insert(slices.Clone(words), at, word+operand), " ")
			}
			usual := previews(t, pair, with("arbitrary"))
			for _, option := range options {
				replies := previews(t, pair, with(option))
				if replies[0] != replies[1] || replies != usual && replies[0][0] != '-' {
					lines = append(lines, with(option))
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// tellsTwinsApart reports whether a call has another reply or visible effect on each twin.
func tellsTwinsApart(t *testing.T, line string) bool {
	var seen [2][]string
	for i, b := range newTwins(t) {
		for _, step := range redistest.CommandList(line+";"+twinProbes, "t") {
			seen[i] = append(seen[i], b.do(step))
		}
	}
	return !slices.Equal(seen[0], seen[1])
}

func needsRead(t *testing.T, line string) bool {
	return new(Inspector).NeedsRead(twinRequest(t, line).AppendArgs(nil))
}

// onExisting replaces the samples that name no stored element.
var onExisting = map[string]string{
	"zadd": "zadd @z 1 a", "geoadd": "geoadd @g 10 20 a", "hset": "hset @h f 1", "hsetnx": "hsetnx @h f 1",
	"hsetex": "hsetex @h fields 1 f 1", "set": "set @s 10", "sadd": "sadd @e m", "zremrangebylex": "zremrangebylex @z - [b",
}

func TestWritesWithoutTheReadPermissionRevealNoValue(t *testing.T) {
	t.Parallel()
	options := optionWords(t)
	for _, cmd := range Commands() {
		if !cmd.writeOnly || cmd.Group == "" || cmd.run == nil {
			continue
		}
		sample, replaced := onExisting[cmd.Name]
		if !replaced {
			sample = redistest.Sample(t, cmd.Name, "t")
		}
		for _, line := range variants(t, sample, options) {
			if !needsRead(t, line) && tellsTwinsApart(t, line) {
				t.Errorf("%s reveals a value, and needs no read permission", line)
				break
			}
		}
	}
}

func TestTwinsDetectKnownDisclosures(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"zadd @z gt ch 3 a", "zadd @z ch 1 a", "geoadd @g ch 10 20 a", "set @s 1 ifeq 10", "delex @s ifne 10", "incr @s",
		"lrem @l 0 b", "linsert @l before b c", "zremrangebyscore @z 0 1", "zremrangebylex @z - [b", "zremrangebyrank @z 0 0",
	} {
		if !tellsTwinsApart(t, line) || !needsRead(t, line) {
			t.Errorf("%s is not recognized", line)
		}
	}
}
