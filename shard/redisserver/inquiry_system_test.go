//go:build system

package redisserver

import (
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
)

func TestDebuggingCommandsRefuseArgumentsAsRedisDoes(t *testing.T) {
	t.Parallel()
	real, c := redistest.Dial(t, redistest.StartNewest(t)), newFleet(t).connect(0, "admin")
	for line := range strings.SplitSeq(`client kill;client kill nowhere:1;client kill id;client kill id 0;client kill id x;
		client kill id 99999;client kill id 1 skipme;client kill type x;client kill type master;client kill colour red;
		client kill skipme maybe;client kill maxage 0;client kill maxage x;client kill maxage 1000;client kill addr nowhere:1;
		client kill laddr nowhere:1;client list id x;client list type x;client list x;
		slowlog;slowlog x;slowlog get x;slowlog get -2;slowlog get 0;slowlog len 1;slowlog reset;slowlog reset 1;
		acl;acl x;acl whoami x;module;module x;module list x;monitor x;config resetstat;
		waitaof 0 0;waitaof x 0 0;waitaof 2 0 0;waitaof 0 -1 0;waitaof 0 x 0;waitaof 0 0 x;waitaof 0 0 -1`, ";") {
		line = strings.TrimSpace(line)
		if got, want := c.lastReply(line), strings.TrimSpace(real.Do(line)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	c.expect([][2]string{{"acl whoami", `^\$5 admin$`}, {"slowlog help", `^\*7 \+SLOWLOG`}})
	newFakeHost(t, 1).expect([][2]string{{"acl whoami", `^\$7 default$`}})
}
