package shell

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/rediscmd"
	"pegasus/clientlib/internal/shell/words"
)

// Keys and values may look like anything: -5, -param, #b, even -o. For commands that take them
// (noteNoDash), a word with a dash is therefore an option only if the command has that option and
// the line makes sense that way. Everything else, and everything after --, is an argument.
//
// The exception is a word like --dry_run. It is far more often a mistaken option than a key, so it
// is an argument only after --, or if a session has it in quotes.

var longOption = regexp.MustCompile(`^--[A-Za-z][\w.-]*(=|$)`)

// errMalformed marks an invalid line for which the command itself reports the error.
var errMalformed = errors.New("malformed command line")

// arrange puts the options of a command line before its arguments, with -- between them, so that
// they cannot be confused. With errMalformed it returns a form for which the command reports the
// error; after any other error the line must not be run.
func arrange(root *cobra.Command, line []string) ([]string, error) {
	line, _ = withRedisPrefix(root, line, nil)
	arranged, err := arrangeTyped(root, line, nil)
	if err == nil {
		return arranged, nil
	}
	return arrangeTyped(root, globalOptionsFirst(root, line), nil)
}

// withRedisPrefix inserts the command redis before the name of a Redis command, and adjusts the
// indexes of quoted words. Names are case-sensitive, and those that the shell has or makes
// suggestions for keep their meaning: get is the shell's, GET and hgetall are those of Redis.
func withRedisPrefix(root *cobra.Command, line []string, quoted []int) ([]string, []int) {
	at, cmd := commandOf(root, line)
	suggests := func(c *cobra.Command) bool { return slices.Contains(c.SuggestFor, line[at]) }
	if cmd != nil || at >= len(line) || !rediscmd.IsCommand(line[at]) || slices.ContainsFunc(root.Commands(), suggests) {
		return line, quoted
	}
	var shifted []int
	for _, i := range quoted {
		shifted = append(shifted, i+1)
	}
	return slices.Insert(slices.Clone(line), at, "redis"), shifted
}

// globalOptionsFirst moves the program's own options that stand behind the command, as in `get a b -t temp`,
// to the front.
func globalOptionsFirst(root *cobra.Command, line []string) []string {
	at, cmd := commandOf(root, line)
	if cmd == nil {
		return line
	}
	own, rest := slices.Clone(line[:at]), []string{line[at]}
	for i := at + 1; i < len(line); i++ {
		n := optionWords(root.Flags(), line[i])
		switch {
		case line[i] == "--":
			return slices.Concat(own, rest, line[i:])
		case n == 0, i+n > len(line), optionWords(cmd.Flags(), line[i]) > 0, slices.Contains([]string{"-v", "--version"}, line[i]):
			rest = append(rest, line[i])
		default:
			own = append(own, line[i:i+n]...)
			i += n - 1
		}
	}
	return append(own, rest...)
}

// arrangeTyped is arrange without moving the program's options. quoted has the indexes of the words
// that were typed in quotes.
func arrangeTyped(root *cobra.Command, line []string, quoted []int) ([]string, error) {
	line, quoted = withRedisPrefix(root, line, quoted)
	at, cmd := commandOf(root, line)
	if cmd == nil {
		return line, errMalformed
	}
	typed := line[at+1:]
	if cmd.Annotations[cli.NoteNoDash] == "" {
		options, args, _, ok := interpretation{}.split(cmd, typed, nil)
		if ok = ok && !slices.ContainsFunc(args, isOption); ok && slices.ContainsFunc(args, isNegative) {
			line = ordered(line[:at+1], options, args)
		}
		named := slices.DeleteFunc(options, func(w string) bool { return !cli.IsArgument(cmd, w) })
		if !ok || !accepts(cmd, args) && !accepts(cmd, append(args, named...)) {
			return line, errMalformed
		}
		return line, nil
	}
	literal := make([]bool, len(typed))
	for _, i := range quoted {
		if i > at {
			literal[i-at-1] = longOption.MatchString(line[i])
		}
	}
	for _, r := range interpretations(cmd, typed) {
		options, args, stray, ok := r.split(cmd, typed, literal)
		switch {
		case !ok || !accepts(cmd, datacmd.InsertStdinPlaceholder(options, args)):
		case stray != "":
			return line, strayOption(cmd, stray)
		default:
			return ordered(line[:at+1], options, args), nil
		}
	}
	switch options, args, stray, ok := (interpretation{}).split(cmd, typed, literal); {
	case stray != "":
		return line, strayOption(cmd, stray)
	case ok:
		return ordered(line[:at+1], options, args), errMalformed
	}
	return line, errMalformed
}

// strayOption returns the error for a long option that stands where a key or value is expected.
func strayOption(cmd *cobra.Command, word string) error {
	const hint = "to pass it as a key or value, put -- before the arguments or quote it in a session"
	if optionWords(cmd.Flags(), word) > 0 {
		return cli.Usagef("usage: %s; %s stands in place of an argument; %s", cmd.Use, word, hint)
	}
	name, _, _ := strings.Cut(word, "=")
	return cli.Usagef("%s: unknown flag: %s (`help %s` shows its options); %s", cmd.Name(), name, cmd.Name(), hint)
}

func isNegative(word string) bool {
	return len(word) > 1 && word[0] == '-' && word[1] >= '0' && word[1] <= '9'
}

// isOption reports whether a word looks like an option, known or not.
func isOption(word string) bool { return len(word) > 1 && word[0] == '-' && !isNegative(word) }

func ordered(command, options, args []string) []string {
	return slices.Concat(command, options, []string{"--"}, args)
}

// commandOf finds the first word after the program's own options, and its command if it has one.
func commandOf(root *cobra.Command, line []string) (int, *cobra.Command) {
	for i := 0; i < len(line); i++ {
		if n := optionWords(root.Flags(), line[i]); n > 0 {
			i += n - 1
			continue
		}
		if cmd, _, err := root.Find(line[i : i+1]); err == nil && cmd != root {
			return i, cmd
		}
		return i, nil
	}
	return len(line), nil
}

// interpretation is one interpretation of a line: it says which option-like words are arguments.
type interpretation struct {
	output  bool // -o and its file
	letters bool // words with several letters after one dash, as in -param
	first   int  // this many, counted from the left
}

// interpretations returns the possible interpretations of a line, most likely first.
func interpretations(cmd *cobra.Command, typed []string) []interpretation {
	list := []interpretation{{}}
	if cmd.Annotations[cli.NoteWrites] != "" { // a write has no output worth a file, so -o is data
		list = []interpretation{{output: true}, {}}
	}
	own := false
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		own = own || !slices.Contains([]string{"help", "json", "output", cli.FlagTable, datacmd.FlagRaw, datacmd.FlagRedis, datacmd.FlagStdin, datacmd.FlagTTL}, f.Name)
	})
	if own { // a typo could turn one of the command's own options into a key
		return append(list, interpretation{letters: true})
	}
	for i := range typed {
		list = append(list, interpretation{first: i + 1})
	}
	return list
}

// split separates options from arguments. The words marked in literal, which may be nil, are
// arguments; stray is the first other argument before -- that looks like a long option. It fails if
// an option lacks its value.
func (r interpretation) split(cmd *cobra.Command, typed []string, literal []bool) (options, args []string, stray string, ok bool) {
	argument := func(w string) {
		args = append(args, w)
		if stray == "" && longOption.MatchString(w) {
			stray = w
		}
	}
	for i := 0; i < len(typed); i++ {
		w := typed[i]
		if w == "--" {
			return options, append(args, typed[i+1:]...), stray, true
		}
		n := optionWords(cmd.Flags(), w)
		switch {
		case literal != nil && literal[i]:
			args = append(args, w)
		case n == 0, r.output && (strings.HasPrefix(w, "-o") || strings.HasPrefix(w, "--output")), r.letters && len(w) > 2 && w[1] != '-':
			argument(w)
		case w == "--help", w == "-h" && i == 0:
			options = append(options, w)
		case r.first > 0 && !longOption.MatchString(w):
			r.first--
			argument(w)
		case i+n > len(typed):
			return nil, nil, stray, false
		default:
			options = append(options, typed[i:i+n]...)
			i += n - 1
		}
	}
	return options, args, stray, true
}

// optionWords returns how many words an option takes with its value, 0 if the word is not an
// option.
func optionWords(f *pflag.FlagSet, word string) int {
	width := func(o *pflag.Flag, valued bool) int {
		if valued || o.NoOptDefVal != "" {
			return 1
		}
		return 2
	}
	if long, ok := strings.CutPrefix(word, "--"); ok {
		name, _, valued := strings.Cut(long, "=")
		if o := f.Lookup(name); o != nil {
			return width(o, valued)
		}
		return 0
	}
	if len(word) < 2 || word[0] != '-' {
		return 0
	}
	for i := 1; i < len(word); i++ { // several letters in one word
		o := f.ShorthandLookup(word[i : i+1])
		switch {
		case o == nil:
			return 0
		case o.NoOptDefVal == "":
			return width(o, i+1 < len(word))
		case i+1 < len(word) && word[i+1] == '=':
			return 1
		}
	}
	return 1
}

// accepts reports whether a command takes this number of arguments.
func accepts(cmd *cobra.Command, args []string) bool {
	use := cmd.Use
	if t, ok := tracedCommands[first(args)]; ok && cmd.Name() == "trace" {
		use = "trace <command> " + t.use
	}
	least, most := cli.CountArgs(use)
	if cmd.Annotations[cli.NoteGreedy] != "" { // a shorter line reaches the command as errMalformed
		least = most
	}
	if len(args) < least || most >= 0 && len(args) > most {
		return false
	}
	// Repeated arguments come in complete groups.
	group := 1
	if i := strings.LastIndexByte(use, '['); most < 0 && i >= 0 {
		group = len(strings.Fields(use[i:]))
	}
	return (len(args)-least)%group == 0
}

func first(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// read splits a line of a session or script into words. A # begins a comment at the start of the
// line, or after a command that is complete without it; elsewhere it is part of a key or value.
func read(s *cli.Shell, line string) ([]string, error) {
	s.JSONErrors = s.Start.JSON
	line, err := withoutComment(s, line)
	if err != nil {
		return nil, err
	}
	typed, err := words.Split(line)
	quoted := words.Quoted(line)
	if err != nil || !slices.ContainsFunc(quoted, func(i int) bool { return longOption.MatchString(typed[i]) }) {
		return typed, err
	}
	// The quotes are gone after this point, so the arguments move behind -- now.
	if typed, err = arrangeTyped(root(s, false), typed, quoted); err == errMalformed {
		err = nil
	}
	return typed, err
}

func withoutComment(s *cli.Shell, line string) (string, error) {
	comments := words.Comments(line)
	if len(comments) == 0 {
		return line, nil
	}
	before, err := words.Split(line[:comments[0]])
	if err != nil || len(before) == 0 {
		return "", err
	}
	root := root(s, false)
	whole := func(line string) bool {
		w, err := words.Split(line)
		if err == nil {
			_, err = arrangeTyped(root, w, words.Quoted(line))
		}
		return err == nil
	}
	for _, at := range comments { // a comment has a space after the #
		if strings.HasPrefix(line[at:]+" ", "# ") && whole(line[:at]) {
			return line[:at], nil
		}
	}
	// A stray option after a word with a # fails the line: cutting it off as a comment would turn
	// `multi_del t a #b --dry_run` into a deletion.
	if w, err := words.Split(line); err == nil && !strings.HasPrefix(line[comments[0]:]+" ", "# ") {
		if _, err := arrangeTyped(root, w, words.Quoted(line)); err != nil && err != errMalformed {
			return "", err
		}
	}
	for _, end := range slices.Backward(append(comments, len(line))) {
		if whole(line[:end]) {
			return line[:end], nil
		}
	}
	return line[:comments[0]], nil
}
