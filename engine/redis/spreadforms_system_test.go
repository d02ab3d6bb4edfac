//go:build system

package redis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/redistest"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// pipeline sends all commands before it reads their replies.
func pipeline(t *testing.T, conn *redistest.Conn, lines []string) (replies []string) {
	conn.Send(request(t, false, lines...).Commands)
	for range lines {
		replies = append(replies, conn.Reply())
	}
	return replies
}

// inScript returns a script that runs a command and declares some keys.
func inScript(line string, keys ...string) string {
	return fmt.Sprintf(`eval "return redis.pcall(unpack(ARGV))" %d %s %s`, len(keys), strings.Join(keys, " "), line)
}

// randomPipeline returns commands, scripts and transactions. For each line, commands has the
// commands that its reply answers: several for EXEC.
func randomPipeline(r *rand.Rand, templates []string) (lines []string, commands [][]string) {
	add := func(line string, answered ...string) {
		lines, commands = append(lines, strings.ReplaceAll(line, benchTag, "")), append(commands, answered)
	}
	addRandom := func() (line string) {
		line = fill(templates[r.IntN(len(templates))], r)
		if r.IntN(5) == 0 {
			line = fill("del K", r)
		}
		if r.IntN(6) == 0 {
			keys := []string{"a", "b", "c", "t", "g", "h", "names", "1", "2", "17", "-3", "abc", "x", "2.5", `"\x00\xff"`}
			r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
			add(inScript(line, keys[:r.IntN(3)]...), line)
		} else {
			add(line, line)
		}
		return line
	}
	for range 1 + r.IntN(60) {
		if r.IntN(8) > 0 {
			addRandom()
			continue
		}
		add("multi")
		var queued []string
		for range 1 + r.IntN(6) {
			queued = append(queued, addRandom())
			commands[len(commands)-1] = nil
		}
		add("exec", queued...)
	}
	return lines, commands
}

// comparableAll is comparable for a reply of randomPipeline.
func comparableAll(line, reply string, commands []string) string {
	switch {
	case len(commands) == 0 || line == "exec" && reply[0] != '*':
		return reply
	case line != "exec":
		return comparable(commands[0], reply)
	}
	head, rest, _ := strings.Cut(reply, "\r\n")
	for _, command := range commands {
		n := resp.Size([]byte(rest))
		head, rest = head+" | "+comparable(command, rest[:n]), rest[n:]
	}
	return head
}

// comparePipelines shows that the concurrency of a connection's commands changes no reply.
func (c *spreadCluster) comparePipelines(t *testing.T) {
	original, conn, r := redistest.Dial(t, redistest.Start(t)), c.open(t).conn, testenv.Rand(t)
	known := knownTemplates(original)
	for _, hello := range []string{"hello 2", "hello 3"} {
		original.Do(hello)
		conn.Do(hello)
		for range 60 {
			lines, commands := randomPipeline(r, known)
			ours, theirs := pipeline(t, conn, lines), pipeline(t, original, lines)
			for i, line := range lines {
				if got, want := comparableAll(line, ours[i], commands[i]), comparableAll(line, theirs[i], commands[i]); got != want {
					t.Fatalf("%s\n got %q\nwant %q\nin\n%s", line, ours[i], theirs[i], strings.Join(lines[:i+1], "\n"))
				}
			}
		}
	}
}

// compareEveryCommand runs the sample of each command on keys alone, in a transaction and in a
// script, and compares the reply and the keys that result.
func (c *spreadCluster) compareEveryCommand(t *testing.T) {
	untagged := func(text string) []string {
		return strings.Split(strings.ReplaceAll(strings.Join(redistest.CommandList(text, "t"), "\n"), benchTag, ""), "\n")
	}
	keys := strings.Fields("home s h e l z p g x d")
	original, s := redistest.Dial(t, redistest.StartNewest(t)), c.open(t)
	data := untagged(redistest.SampleData)
	pipeline(t, original, data[:2]) // the script and the library
	pipeline(t, s.conn, data[:2])
	fill := append([]string{"del " + strings.Join(keys, " ")}, data[2:]...)
	read := untagged(`get s;hgetall h;smembers e;lrange l 0 -1;zrange z 0 -1 withscores;pfcount p;zcard g;xrange x - +;xpending x g;type d`)
	// These replies describe the server's encodings or depend on the time.
	ownReply := strings.Fields("dump object memory xinfo scan randomkey")

	for _, cmd := range Commands() {
		if cmd.Group == "" || cmd.Route != ToKeys && cmd.Route != ToTable || cmd.Name == "watch" || cmd.Name == "flushall" ||
			strings.HasSuffix(original.Do("command info "+cmd.Name), "-1\r\n") {
			continue
		}
		line := untagged(redistest.Sample(t, cmd.Name, "t"))[0]
		forms := [][]string{{line}, {"multi", "set home 1", line, "exec"}}
		if !cmd.Has(NoScripts) {
			forms = append(forms, []string{inScript(line, keys...)}, []string{inScript(line, "home")}, []string{inScript(line)})
		}
		for _, form := range forms {
			lines := slices.Concat(form, read, []string{"exists home"})
			got := pipeline(t, s.conn, slices.Concat(fill, lines))[len(fill):]
			want := pipeline(t, original, slices.Concat(fill, lines))[len(fill):]
			for j, line := range lines {
				if j == len(form)-1 && slices.Contains(ownReply, cmd.Name) && !strings.Contains(got[j], "\n-") && got[j][0] == want[j][0] {
					continue
				}
				if comparable(line, got[j]) != comparable(line, want[j]) {
					t.Errorf("%q, %s:\n got %q\nwant %q", form, line, got[j], want[j])
				}
			}
		}
	}
}
