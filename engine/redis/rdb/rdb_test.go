package rdb

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hdt3213/rdb/core"
	"github.com/hdt3213/rdb/model"

	"pegasus/engine/redis/keystore"
)

// describe returns a line for each piece of a file.
func describe(file []byte) (lines []string, s Summary, err error) {
	s, err = ReadFile(bufio.NewReader(bytes.NewReader(file)), func(p *Piece) error {
		var items []string
		for _, i := range p.Items {
			items = append(items, fmt.Sprintf("%s:%s:%g:%d", i.Name, i.Value, i.Score, i.Expires))
		}
		if p.Kind == keystore.KindHash {
			slices.Sort(items)
		}
		kind := strings.TrimPrefix(p.Kind.String(), "none")
		lines = append(lines, fmt.Sprintf("%d %s %s%s %d %v", p.DB, p.Key, kind, p.Unread, p.Expires, items))
		return nil
	})
	return lines, s, err
}

// oldFile has the encodings of Redis 5 and 6. The tests of pegasus-shell cover those of the
// installed Redis.
func oldFile(t *testing.T) []byte {
	var b bytes.Buffer
	e := core.NewEncoder(&b).EnableCompress()
	if err := errors.Join(e.WriteHeader(), e.WriteDBHeader(3, 5, 1),
		e.WriteStringObject("text", []byte(strings.Repeat("ab", 20)), core.WithTTL(1234)),
		e.WriteListObject("list", [][]byte{[]byte("a"), []byte("-70000")}),
		e.WriteSetObject("numbers", [][]byte{[]byte("-1"), []byte("2")}),
		e.WriteHashMapObject("hash", map[string][]byte{"f": []byte("v")}),
		e.WriteZSetObject("sorted", []*model.ZSetEntry{{Member: "m", Score: 1.5}}),
		e.WriteEnd()); err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func TestOldEncodings(t *testing.T) {
	want := []string{
		"3 text string 1234 [:" + strings.Repeat("ab", 20) + ":0:0]", "3 list list 0 [:a:0:0 :-70000:0:0]",
		"3 numbers set 0 [:-1:0:0 :2:0:0]", "3 hash hash 0 [f:v:0:0]", "3 sorted zset 0 [:m:1.5:0]",
	}
	if got, _, err := describe(oldFile(t)); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestEveryCutAndEveryFlippedBitIsNoticed(t *testing.T) {
	const header = 9 // the version may become one without a checksum
	file := oldFile(t)
	for i := header; i < len(file); i++ {
		if _, _, err := describe(file[:i]); !errors.As(err, new(Error)) || !strings.Contains(err.Error(), "cut off") {
			t.Errorf("cut at %d: %v", i, err)
		}
		for bit := range 8 {
			file[i] ^= 1 << bit
			if _, _, err := describe(file); !errors.As(err, new(Error)) {
				t.Errorf("bit %d of byte %d: %v", bit, i, err)
			}
			file[i] ^= 1 << bit
		}
	}
}

// handMade is a file without a checksum.
func handMade(body ...string) []byte {
	return []byte("REDIS0014" + strings.Join(body, "") + "\xff\x00\x00\x00\x00\x00\x00\x00\x00")
}

func TestWhatIsPassedOver(t *testing.T) {
	const module = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03" // ReJSON-RL, version 3
	moment := strings.Repeat("m", 8)
	got, s, err := describe(handMade(
		"\xfa\x0erepl-stream-db\xc0\x02", "\xf5\x04code", "\xf7"+module+"\x02\x02\x00", "\xf4\x01\x02\x03", "\xf8\x05", "\xf9\x05",
		"\x07\x04json"+module+"\x05\x02{}\x04"+moment+"\x00",
		"\x1c\x05array\x02\x01\x01"+"\x00\x03\x01x"+"\x01\x01"+moment,
		"\x0a\x04many\x0b\x0b\x00\x00\x00\x0a\x00\x00\x00\xff\xff\xff",
		"\xf3\x01name\x02\x05\x00"+"\x00\x04last\x01v",
	))
	want := []string{
		"0 json type ReJSON-RL 0 []", "0 array type array 0 []",
		"0 many listmore than 65,534 entries in one ziplist 0 []", "0 last string 0 [:v:0:0]",
	}
	if err != nil || !slices.Equal(got, want) || s.StreamDB != 2 || len(s.Libraries) != 1 || !slices.Equal(s.Modules, []string{"ReJSON-RL"}) {
		t.Errorf("%q, %+v, %v", got, s, err)
	}
}

func TestUnknownType(t *testing.T) {
	file := handMade("\x00\x01a\x01v", "\x63\x01b")
	if _, _, err := describe(file); err == nil || !strings.Contains(err.Error(), `after the key "a": invalid value type 99`) {
		t.Error(err)
	}
	if _, _, err := describe(bytes.Replace(file, []byte("0014"), []byte("0019"), 1)); err == nil || !strings.Contains(err.Error(), "its version is 19") {
		t.Error(err)
	}
}

func TestLargeKeyComesInPieces(t *testing.T) {
	var got []string
	file := handMade("\x02\x03set\x49\xc4" + strings.Repeat("\x01m", 2500))
	_, err := Read(bufio.NewReader(bytes.NewReader(file)), func(p *Piece) error {
		got = append(got, fmt.Sprint(len(p.Items), p.First, p.Last))
		return nil
	})
	if err != nil || !slices.Equal(got, []string{"1000 true false", "1000 false false", "500 false true"}) {
		t.Errorf("%q, %v", got, err)
	}
}
