package datacmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/rediskey"
	"pegasus/netcore/disk/atomicfile"
)

// changeLine is a change as `changes` prints it.
type changeLine struct {
	Time      time.Time  `json:"time"`
	Partition int        `json:"partition"`
	Decree    int64      `json:"decree"`
	HashKey   string     `json:"hash_key"`
	SortKey   string     `json:"sort_key"`
	Value     *string    `json:"value,omitempty"`
	Deleted   bool       `json:"deleted,omitempty"`
	Expires   *time.Time `json:"expires,omitempty"`
	redisFields
}

// ChangesCommand returns the command that prints the change feed of a table.
func ChangesCommand(s *cli.Shell) *cobra.Command {
	var tokenFile, hashKey, prefix string
	var count int
	var options clientlib.ChangesOptions
	cmd := s.Command(cli.GroupWhole, "changes", "follow the writes to the current table as lines of JSON, until it is interrupted", func(c *cli.Call, _ []string) error {
		keys, err := c.AllBytes([]string{hashKey, prefix}, 1, cli.HashKey)
		if err != nil {
			return err
		}
		options.HashKey, options.HashKeyPrefix = keys[0], keys[1]
		ctx, cancel := c.WithTimeout()
		t, err := c.Open(ctx)
		cancel()
		if err != nil {
			return err
		}
		var token []byte
		if tokenFile != "" {
			if token, err = os.ReadFile(tokenFile); errors.Is(err, fs.ErrNotExist) {
				token, err = nil, nil
			}
			if err != nil {
				return err
			}
		}
		view := changeViewOf(c, t, &options)
		feed, err := t.ChangesOpt(c.Ctx, token, &options)
		if errors.Is(err, clientlib.ErrArgument) {
			return cli.UsageError{Err: err}
		}
		if err != nil {
			return explainLostToken(err, tokenFile)
		}
		defer feed.Close()
		position := feed.Token // which earlier releases can read
		if count > 0 {
			position = feed.ExactToken
		}
		save := func() error {
			if tokenFile == "" {
				return nil
			}
			if err := syncOutput(c.Opt.Out); err != nil {
				return err
			}
			return atomicfile.WriteFile(tokenFile, position(), 0o600)
		}
		if err := save(); err != nil {
			return err
		}
		saved := time.Now()
		for n := 0; count == 0 || n < count; {
			change, err := feed.Next(c.Ctx)
			if c.Ctx.Err() != nil {
				return save() // an interrupt is the normal way to stop
			}
			if err != nil {
				return errors.Join(explainLostToken(err, tokenFile), save())
			}
			if key, shown := view.parseChange(change); shown {
				if err := printChange(c, change, key); err != nil {
					return err
				}
				n++
			}
			if time.Since(saved) > time.Second {
				if err := save(); err != nil {
					return err
				}
				saved = time.Now()
			}
		}
		return save()
	})
	cmd.Flags().StringVar(&tokenFile, "token_file", "", "file that stores the position, so that the next run resumes there")
	cmd.Flags().IntVar(&count, "count", 0, "stop after this many changes; 0: no limit")
	cmd.Flags().StringVar(&hashKey, "hash_key", "", "only the changes of this hash key")
	cmd.Flags().StringVar(&prefix, "hash_key_prefix", "", "only the changes of hash keys with this prefix")
	cmd.Flags().IntVar(&options.Consumers, "consumers", 1, "divide the partitions among this many consumers")
	cmd.Flags().IntVar(&options.Consumer, "consumer", 0, "read the partitions of this consumer, counted from 0")
	redisFlag(cmd, "leave out internal records, and match --hash_key and --hash_key_prefix against Redis keys")
	return cli.Note(cmd, cli.NotePlain)
}

// syncOutput syncs output that goes to a file, so that a power loss cannot leave the token ahead.
func syncOutput(out io.Writer) error {
	f, ok := out.(*os.File)
	if !ok {
		return nil
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return err
	}
	return f.Sync()
}

// explainLostToken adds the remedy to the error of a feed that cannot resume at its token.
func explainLostToken(err error, tokenFile string) error {
	for _, lost := range []error{clientlib.ErrChangesLost, clientlib.ErrPartitionsChanged, clientlib.ErrToken} {
		if tokenFile != "" && errors.Is(err, lost) {
			return fmt.Errorf("%w. To start over, delete the file %s, start `changes`, and then read the table", err, tokenFile)
		}
	}
	return err
}

func printChange(c *cli.Call, change *clientlib.Change, key rediskey.Record) error {
	line := changeLine{
		Time: change.Time, Partition: change.Partition, Decree: change.Decree, HashKey: c.Shown(cli.HashKey, change.HashKey),
		SortKey: c.Shown(cli.SortKey, change.SortKey), Deleted: change.Deleted, redisFields: redisFieldsOf(c, key),
	}
	if !change.Deleted {
		v := c.Shown(cli.Value, change.Value)
		line.Value = &v
	}
	if !change.Expires.IsZero() {
		line.Expires = &change.Expires
	}
	text, err := json.Marshal(line)
	if err == nil {
		_, err = fmt.Fprintf(c.Opt.Out, "%s\n", text)
	}
	return err
}
