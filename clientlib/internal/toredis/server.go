package toredis

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"pegasus/clientlib/internal/redisconn"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// serverWriter writes keys to a live server with RESTORE, in a pipeline.
type serverWriter struct {
	*Export
	conn *redisconn.Conn
	out  *bufio.Writer
	keep bool
	db   int
	// maxPayload is the largest argument that the server accepts.
	maxPayload int64
	unanswered [][]byte // keys
	scratch    []byte
}

const (
	pipelineKeys = 512
	// defaultMaxPayload is the default of proto-max-bulk-len.
	defaultMaxPayload = 512 << 20
	// largePayload is the size above which a key is sent in parts if its type allows that, because
	// Redis serves no other client during a RESTORE.
	largePayload = 8 << 20
)

// ToServer writes the keys to a server. Each appears at once. With keep, existing keys are left
// alone.
func (x *Export) ToServer(ctx context.Context, s *redisconn.Server, keep bool) error {
	c, err := s.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	w := &serverWriter{Export: x, conn: c, out: bufio.NewWriterSize(c, 64<<10), keep: keep}
	e, err := w.prepare()
	if err == nil {
		err = x.run(ctx, e, w.write, w.writeLibrary)
	}
	if err == nil {
		err = w.drain()
	}
	if ctx.Err() != nil { // it has closed the connection
		return ctx.Err()
	}
	return err
}

// prepare refuses an unsuitable server before any key is written, and returns an encoder for it.
func (w *serverWriter) prepare() (*rdb.Encoder, error) {
	reply, err := w.conn.Do(wholekey.Words("INFO"))
	if err != nil {
		return nil, err
	}
	e, err := encoderFor(redisconn.ParseInfo(reply))
	if err != nil {
		return nil, err
	}
	last := 0
	for db := range w.Tables {
		last = max(last, db)
	}
	if err := w.selectDatabase(last); err != nil {
		return nil, err
	}
	w.maxPayload = defaultMaxPayload
	// The query buffer also holds the other words.
	for name, room := range map[string]int64{"proto-max-bulk-len": 0, "client-query-buffer-limit": 128 << 10} {
		text, err := w.conn.Setting(name)
		if err != nil {
			return nil, err
		}
		if n, notNumber := strconv.ParseInt(text, 10, 64); notNumber == nil {
			w.maxPayload = min(w.maxPayload, n-room)
		}
	}
	return e, nil
}

// encoderFor returns an encoder for a server, given the fields of its INFO.
func encoderFor(info map[string]string) (*rdb.Encoder, error) {
	version, _ := ParseRelease(info["redis_version"])
	switch {
	case info["cluster_enabled"] == "1":
		return nil, errors.New("it is a node of a Redis Cluster, which is not supported: export to a standalone Redis, and move the keys with `redis-cli --cluster import`")
	case info["redis_mode"] == "sentinel" || info["server_mode"] == "sentinel", info["role"] == "slave":
		return nil, errors.New("it is a replica or a sentinel: name the master")
	case version < rdb.Redis50:
		return nil, fmt.Errorf("its version is %q, and Redis 5 or later is needed: export to a file", info["redis_version"])
	}
	var major, minor int
	_, _ = fmt.Sscanf(info["valkey_version"], "%d.%d", &major, &minor) // Redis has no such field
	return &rdb.Encoder{Newest: version, Valkey91: major > 9 || major == 9 && minor >= 1}, nil
}

// ParseRelease returns the version of the format for a release of Redis, such as "7" or "7.0.15".
func ParseRelease(text string) (v rdb.Version, ok bool) {
	var numbers []int
	for word := range strings.SplitSeq(text, ".") {
		n, err := strconv.Atoi(word)
		if err != nil {
			return 0, false
		}
		numbers = append(numbers, n)
	}
	v = rdb.VersionOf(numbers[0], append(numbers, 0)[1])
	return v, v != 0
}

func (w *serverWriter) selectDatabase(db int) error {
	if db == w.db {
		return nil
	}
	w.db = db
	if _, err := w.conn.Do(wholekey.Words("SELECT", db)); err != nil {
		return fmt.Errorf("database %d: %w", db, err)
	}
	return nil
}

func (w *serverWriter) write(k *key) error {
	size := k.value.PayloadSize()
	inParts := size > min(largePayload, w.maxPayload) && k.kind != keystore.KindString && k.kind != keystore.KindStream
	if inParts || k.db != w.db || len(w.unanswered) == pipelineKeys {
		if err := w.drain(); err != nil {
			return err
		}
	}
	switch err := w.selectDatabase(k.db); {
	case err != nil:
		return err
	case inParts:
		return w.writeInParts(k)
	case size > w.maxPayload:
		return w.omit(k.db, k.name, fmt.Sprintf("it needs %d bytes, more than the server accepts in a command: export to a file", size))
	}
	words, options := 6, "$6\r\nABSTTL\r\n$7\r\nREPLACE\r\n"
	if w.keep {
		words, options = 5, "$6\r\nABSTTL\r\n"
	}
	expires := strconv.FormatInt(k.expires, 10)
	w.scratch = fmt.Appendf(w.scratch[:0], "*%d\r\n$7\r\nRESTORE\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n$%d\r\n",
		words, len(k.name), k.name, len(expires), expires, size)
	_, _ = w.out.Write(w.scratch) // the next write returns the error
	if err := k.value.WritePayload(w.out); err != nil {
		return err
	}
	w.unanswered = append(w.unanswered, bytes.Clone(k.name))
	_, err := w.out.WriteString("\r\n" + options)
	return err
}

// drain reads the replies to the pipeline.
func (w *serverWriter) drain() error {
	if err := w.out.Flush(); err != nil {
		return err
	}
	for _, name := range w.unanswered {
		r, err := resp.Read(w.conn.In)
		switch {
		case err != nil:
			return err
		case !r.IsError():
			w.Written.Add(1)
		case bytes.HasPrefix(r.Text, []byte("BUSYKEY")):
			w.Kept.Add(1)
		default:
			return fmt.Errorf("RESTORE of the key %.1000q is refused: %s", name, r.Text)
		}
	}
	w.unanswered = w.unanswered[:0]
	return nil
}
