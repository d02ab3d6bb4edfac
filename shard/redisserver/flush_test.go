package redisserver

import (
	"bytes"
	"testing"
)

func TestFlushAlsoWorksWithPrimariesThatKnowNoCursor(t *testing.T) {
	t.Parallel()
	w := newFlushWalker()
	for _, step := range [][2]string{
		{"-ERR wrong number of arguments for 'wipe' command\r\n", "wipe"},
		{":7\r\n", "wipe"},
		{":0\r\n", "wipe,"}, // the next partition
		{"$2\r\nab\r\n", "wipe,ab"},
		{"$0\r\n\r\n", "wipe,"},
	} {
		next, final := w.handleReply([]byte(step[0]))
		if request := bytes.Join(w.request(next), []byte(",")); final != nil || string(request) != step[1] {
			t.Errorf("after %q: final reply %q, request %q", step[0], final, request)
		}
	}
}
