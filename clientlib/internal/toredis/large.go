package toredis

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/rdb"
	"pegasus/netcore/resp"
)

// A large key is built under a temporary name, and then renamed. Until then it has an expiry, in
// seconds, so that an aborted export leaves nothing behind.
const (
	temporaryPrefix = "pegasus-export:"
	temporaryLife   = 600
)

var counters = map[keystore.Kind]string{keystore.KindHash: "HLEN", keystore.KindSet: "SCARD", keystore.KindSorted: "ZCARD", keystore.KindList: "LLEN"}

// writeInParts writes a hash, set, sorted set or list. The pipeline must be empty.
func (w *serverWriter) writeInParts(k *key) error {
	if w.keep {
		if r, err := w.conn.Do(wholekey.Words("EXISTS", k.name)); err != nil || r.Int() == 1 {
			w.Kept.Add(r.Int())
			return err
		}
	}
	temporary := []byte(temporaryPrefix + rand.Text())
	err := w.build(k, temporary)
	if err == nil {
		err = w.publish(k, temporary)
	}
	_, failed := w.conn.Do(wholekey.Words("UNLINK", temporary))
	if err == nil {
		return failed
	}
	return fmt.Errorf("the key %.1000q: %w", k.name, err)
}

// build writes the value under a name.
func (w *serverWriter) build(k *key, name []byte) error {
	items, expiring := 0, 0
	err := eachPiece(k.value, name, func(p *rdb.Piece) error {
		_, err := w.doAll(append(wholekey.AddCommands(&p.Piece, items), wholekey.Words("EXPIRE", name, temporaryLife))...)
		items += len(p.Items)
		for i := range p.Items {
			if p.Items[i].Expires != 0 {
				expiring++
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	r, err := w.conn.Do(wholekey.Words(counters[k.kind], name))
	if err == nil && r.Int() < int64(items-expiring) {
		err = errors.New("the server has evicted or deleted its temporary copy")
	}
	return err
}

// eachPiece decodes a value again.
func eachPiece(v *rdb.Value, name []byte, visit func(*rdb.Piece) error) error {
	in, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		buffered := bufio.NewWriterSize(out, 64<<10)
		out.CloseWithError(errors.Join(v.WritePayload(buffered), buffered.Flush()))
	}()
	err := rdb.ReadDump(bufio.NewReaderSize(in, 64<<10), rdb.Piece{Piece: keystore.Piece{Key: name}}, visit)
	_ = in.Close() // always nil
	<-done
	return err
}

// publish gives a temporary key its expiry and its name.
func (w *serverWriter) publish(k *key, temporary []byte) error {
	expire, rename := wholekey.Words("PERSIST", temporary), wholekey.Words("RENAME", temporary, k.name)
	if k.expires != 0 {
		expire = wholekey.Words("PEXPIREAT", temporary, k.expires)
	}
	if w.keep {
		rename = wholekey.Words("RENAMENX", temporary, k.name)
	}
	switch last, err := w.doAll(expire, rename); {
	case string(last.Text) == "ERR no such key" && k.expires != 0:
		w.Expired.Add(1)
	case err != nil:
		return err
	case w.keep && last.Int() == 0:
		w.Kept.Add(1)
	default:
		w.Written.Add(1)
	}
	return nil
}

// doAll sends commands together. It returns the last reply, and the first error.
func (w *serverWriter) doAll(commands ...wholekey.Command) (last resp.Reply, refused error) {
	if err := w.conn.Send(commands...); err != nil {
		return last, err
	}
	for _, c := range commands {
		var err error
		if last, err = w.conn.Reply(string(c[0])); err != nil && !last.IsError() {
			return last, err
		} else if refused == nil {
			refused = err
		}
	}
	return last, refused
}
