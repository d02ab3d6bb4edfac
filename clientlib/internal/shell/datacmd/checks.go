package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/words"
	"pegasus/netcore/proto"
)

// CheckCommands write when a condition holds.
func CheckCommands(s *cli.Shell) []*cobra.Command {
	return AddKeyFlags(checkAndSetCommand(s), checkAndMutateCommand(s))
}

// condition is what must hold, as its options say.
type condition struct {
	sortKey, kind, operand string
	returnValue            bool
}

func (k *condition) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&k.sortKey, "check_sort_key", "c", "", "sort key of the record to check")
	f.StringVarP(&k.kind, "check_type", "t", "", "condition: "+strings.Join(proto.CheckTypeNames(), ", "))
	f.StringVarP(&k.operand, "check_operand", "o", "", "value to compare with")
	f.BoolVarP(&k.returnValue, "return_check_value", "r", false, "show the checked value")
	cli.Needs(cmd, "check_type")
	cli.FlagWords(cmd, "check_type", cli.Choice(proto.CheckTypeNames()...))
}

func (k *condition) parse(c *cli.Call) (checked, operand []byte, kind clientlib.CheckType, err error) {
	wire, ok := proto.ParseCheckType(k.kind)
	if !ok {
		return nil, nil, 0, cli.Usagef("check type %q: want one of %s", k.kind, strings.Join(proto.CheckTypeNames(), ", "))
	}
	b, err := c.AllBytes([]string{k.sortKey, k.operand}, 1, cli.SortKey, cli.Value)
	if err != nil {
		return nil, nil, 0, err
	}
	return b[0], b[1], clientlib.CheckType(wire), nil
}

// errCheck is a condition that did not hold.
var errCheck = errors.New("the condition is not met, nothing was written")

// checked prints what a check found.
func checked(c *cli.Call, r *clientlib.CheckAndSetResult) error {
	text := "OK"
	fields := []any{"done", r.SetSucceed}
	var failed error
	if !r.SetSucceed {
		text, failed = "not written, the condition is not met", cli.QuietError{Err: errCheck}
	}
	switch {
	case r.CheckValueReturned && r.CheckValueExist:
		text += "; the value was " + c.Quoted(cli.Value, r.CheckValue)
		fields = append(fields, "check_value", c.Shown(cli.Value, r.CheckValue))
	case r.CheckValueReturned:
		text += "; there was no value"
		fields = append(fields, "check_value", nil)
	}
	return errors.Join(c.Out.Object(text, fields...), failed)
}

func checkAndSetCommand(s *cli.Shell) *cobra.Command {
	var k condition
	var setKey, setValue string
	var ttl int
	cmd := s.Command(cli.GroupData, "check_and_set <hash_key>", "write a record if another record meets a condition",
		func(c *cli.Call, args []string) error {
			check, operand, kind, err := k.parse(c)
			if err != nil {
				return err
			}
			b, err := c.AllBytes([]string{args[0], setKey, setValue}, 1, cli.HashKey, cli.SortKey, cli.Value)
			if err != nil {
				return err
			}
			if ttl < 0 {
				return cli.Usagef("set_value_ttl_seconds %d: want 0 or more", ttl)
			}
			return onRecords(c, b[0], [][]byte{check, b[1]}, func(ctx context.Context, t records) error {
				r, err := t.CheckAndSet(ctx, b[0], check, kind, operand, b[1], b[2],
					&clientlib.CheckAndSetOptions{SetValueTTLSeconds: ttl, ReturnCheckValue: k.returnValue})
				if err != nil {
					return err
				}
				return checked(c, r)
			})
		})
	k.flags(cmd)
	f := cmd.Flags()
	f.StringVarP(&setKey, "set_sort_key", "s", "", "sort key of the record to write")
	f.StringVarP(&setValue, "set_value", "v", "", "value to write")
	f.IntVarP(&ttl, "set_value_ttl_seconds", "l", 0, "time to live in seconds, 0 for no expiry")
	return cli.Note(cmd, cli.NoteNoDash)
}

func checkAndMutateCommand(s *cli.Shell) *cobra.Command {
	var k condition
	var mutations []string
	cmd := s.Command(cli.GroupData, "check_and_mutate <hash_key>", "write and delete records if another record meets a condition",
		func(c *cli.Call, args []string) error {
			check, operand, kind, err := k.parse(c)
			if err != nil {
				return err
			}
			h, err := c.Bytes(cli.HashKey, args[0])
			if err != nil {
				return err
			}
			if len(mutations) == 0 {
				if mutations, err = askMutations(c); err != nil {
					return err
				}
			}
			var list []clientlib.Mutation
			sortKeys := [][]byte{check}
			for _, m := range mutations {
				one, err := mutation(c, m)
				if err != nil {
					return err
				}
				list, sortKeys = append(list, one), append(sortKeys, one.SortKey)
			}
			return onRecords(c, h, sortKeys, func(ctx context.Context, t records) error {
				r, err := t.CheckAndMutate(ctx, h, check, kind, operand, list, &clientlib.CheckAndMutateOptions{ReturnCheckValue: k.returnValue})
				if err != nil {
					return err
				}
				return checked(c, &clientlib.CheckAndSetResult{SetSucceed: r.MutateSucceed, CheckValue: r.CheckValue,
					CheckValueExist: r.CheckValueExist, CheckValueReturned: r.CheckValueReturned})
			})
		})
	k.flags(cmd)
	cmd.Flags().StringArrayVarP(&mutations, "mutation", "m", nil, `"set SORT_KEY VALUE [TTL]" or "del SORT_KEY"; may be repeated, applied in order. Prompted for if omitted`)
	return cli.Note(cmd, cli.NoteNoDash)
}

// mutation reads "set SORT_KEY VALUE [TTL]" or "del SORT_KEY".
func mutation(c *cli.Call, text string) (m clientlib.Mutation, err error) {
	w, err := words.Split(text)
	if err != nil {
		return m, cli.Usagef("mutation %q: %v", text, err)
	}
	switch {
	case len(w) == 2 && w[0] == "del":
		m.Del = true
		m.SortKey, err = c.Bytes(cli.SortKey, w[1])
		return m, err
	case (len(w) == 3 || len(w) == 4) && w[0] == "set":
		b, err := c.AllBytes(w[1:3], 1, cli.SortKey, cli.Value)
		if err != nil {
			return m, err
		}
		m = clientlib.Mutation{SortKey: b[0], Value: b[1]}
		if len(w) == 4 {
			m.TTL, err = seconds(w[3])
			return m, err
		}
		return m, nil
	}
	return m, cli.Usagef(`mutation %q: want "set SORT_KEY VALUE [TTL]" or "del SORT_KEY"`, text)
}

// askMutations reads mutations, one a line, until "ok"; "abort" gives up.
func askMutations(c *cli.Call) ([]string, error) {
	if !c.Opt.Terminal {
		return nil, cli.Usagef("no mutation given: use --mutation")
	}
	fmt.Fprintln(c.Opt.Err, `Enter one mutation per line: set SORT_KEY VALUE [TTL] or del SORT_KEY. Finish with ok, or abort.`)
	var out []string
	for {
		line, err := c.Asker.Line()
		line = strings.TrimSpace(line)
		switch {
		case line == "ok":
			return out, nil
		case line == "abort", errors.Is(err, io.EOF):
			return nil, cli.ErrDeclined
		case err != nil:
			return nil, err
		case line == "":
			continue
		}
		if _, err := mutation(c, line); err != nil {
			fmt.Fprintln(c.Opt.Err, err)
			continue
		}
		out = append(out, line)
	}
}
