package datacmd

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/rediskey"
	"pegasus/netcore/proto"
)

// ConvertCommands returns the commands that convert keys and values to and from their stored form.
// Only hash and partition_index contact the cluster, for the configuration of the current table.
func ConvertCommands(s *cli.Shell) []*cobra.Command {
	var version int
	decodeValue := s.Command(cli.GroupOffline, "rdb_value_hex2str <value_in_hex>", "decode a stored value", func(c *cli.Call, args []string) error {
		return decodeStoredValue(c, args[0], version)
	})
	decodeValue.Flags().IntVar(&version, "data_version", 1, "value format: 0, 1 or 2")
	partitionIndex := s.Command(cli.GroupData, "partition_index <hash_key>", "show which partition of the current table a hash key belongs to",
		func(c *cli.Call, args []string) error {
			return printKeyHash(c, args[0], "")
		})
	hashCommands := AddKeyFlags(
		cli.Note(s.Command(cli.GroupData, "hash <hash_key> <sort_key>", "show the hash of a key and the partition it belongs to",
			func(c *cli.Call, args []string) error {
				return printKeyHash(c, args[0], args[1])
			}), cli.NoteNoDash),
		cli.Note(partitionIndex, cli.NoteNoDash),
	)
	return append(hashCommands,
		cli.Note(s.Command(cli.GroupOffline, "rdb_key_str2hex <hash_key> <sort_key>", "encode a key as it is stored", encodeStoredKey), cli.NoteNoDash),
		s.Command(cli.GroupOffline, "rdb_key_hex2str <rdb_key_in_hex>", "decode a stored key", decodeStoredKey),
		decodeValue,
	)
}

// printKeyHash prints the hash of a hash key and a sort key, and their partition if a table is in
// use.
func printKeyHash(c *cli.Call, words ...string) error {
	b, err := c.AllBytes(words, 1, cli.HashKey, cli.SortKey)
	if err != nil {
		return err
	}
	cfg := &proto.QueryCfgResponse{}
	if c.Table != "" {
		if err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			cfg, err = c.Configured(ctx, a)
			return err
		}); err != nil {
			return err
		}
	}
	if IsRedisKey(c, cfg.RedisLayout(), b[0], b[1]) {
		b[0], b[1] = rediskey.StoredKey(cfg.RedisLayout(), b[0], b[1])
	}
	raw, err := clientlib.RawKey(nil, b[0], b[1])
	if err != nil {
		return cli.UsageError{Err: err}
	}
	// The hash of a key without a hash key is that of its sort key.
	h := proto.RawKeyHash(raw)
	var d report.Doc
	f := d.Fields("key").Set("key_hash", strconv.FormatUint(h, 10))
	if c.Table == "" {
		return c.Print(&d)
	}
	part := int(h % uint64(len(cfg.Partitions)))
	p := &cfg.Partitions[part]
	f.Set("app_name", c.Table).Set("app_id", cfg.AppID).Set("partition_count", len(cfg.Partitions)).
		Set("partition_index", part).Set("primary", cli.OrNil(clustercmd.PrimaryOf(p))).Set("secondaries", cli.Joined(clustercmd.SecondariesOf(p)))
	return c.Print(&d)
}

func encodeStoredKey(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	raw, err := clientlib.RawKey(nil, h, k)
	if err != nil {
		return cli.UsageError{Err: err}
	}
	text := strings.ToUpper(hex.EncodeToString(raw))
	return c.Out.Object(`"`+text+`"`, "hex", text)
}

// parseHex reads hex digits, with or without 0x and quotes.
func parseHex(arg string) ([]byte, error) {
	b, err := hex.DecodeString(strings.TrimPrefix(strings.Trim(arg, `"'`), "0x"))
	if err != nil {
		return nil, cli.Usagef("%q: %v", arg, err)
	}
	return b, nil
}

func decodeStoredKey(c *cli.Call, args []string) error {
	raw, err := parseHex(args[0])
	if err != nil {
		return err
	}
	if len(raw) < 2 || len(raw) < 2+int(binary.BigEndian.Uint16(raw)) {
		return cli.Usagef("%q is not a stored key: want two bytes with the length of the hash key, the hash key, the sort key", args[0])
	}
	end := 2 + int(binary.BigEndian.Uint16(raw))
	h, k := raw[2:end], raw[end:]
	return c.Out.Object(fmt.Sprintf("hash_key: %s\nsort_key: %s", c.Quoted(cli.HashKey, h), c.Quoted(cli.SortKey, k)), "hash_key", c.Shown(cli.HashKey, h), "sort_key", c.Shown(cli.SortKey, k))
}

// decodeStoredValue prints the parts of a stored value. Its header is a u32 expiry. Formats 1 and 2
// add a u64 of timestamp, cluster and deletion mark, and format 2 begins with the byte 0x82.
func decodeStoredValue(c *cli.Call, arg string, version int) error {
	raw, err := parseHex(arg)
	if err != nil {
		return err
	}
	header := map[int]int{0: 4, 1: 12, 2: 13}[version]
	if header == 0 {
		return cli.Usagef("data_version %d: want 0, 1 or 2", version)
	}
	if len(raw) < header {
		return cli.Usagef("%q is not a value of format %d: it has only %d bytes", arg, version, len(raw))
	}
	if version == 2 && raw[0] != 0x82 {
		return cli.Usagef("%q is not a value of format 2: it does not begin with 82", arg)
	}
	user := raw[header:]
	if version == 2 {
		raw = raw[1:]
	}
	var d report.Doc
	f := d.Fields("value")
	if expire := binary.BigEndian.Uint32(raw); expire == 0 {
		f.Set("expires", nil)
	} else {
		f.Set("expires", time.Unix(int64(expire)+valueEpoch, 0))
	}
	if version > 0 {
		tag := binary.BigEndian.Uint64(raw[4:])
		f.Set("timestamp_us", int64(tag>>8)).Set("written", time.UnixMicro(int64(tag>>8))).
			Set("cluster_id", int(tag>>1&0x7f)).Set("deleted", tag&1 == 1)
	}
	f.Set("user_data", c.Shown(cli.Value, user))
	return c.Print(&d)
}

// valueEpoch is 2016-01-01 UTC in unix seconds, from which expiry is counted.
const valueEpoch = 1451606400
