package serversim

import (
	"cmp"
	_ "embed"
	"regexp"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/resp"
)

//go:embed dialogues.txt
var dialogues string

var values = map[string]string{"$MEDIUM": strings.Repeat("x", 30_000), "$LARGE": strings.Repeat("x", 1_100_000)}

var wordPattern = regexp.MustCompile("`[^`]*`|\\S+")

// startDialogues adds a client of the commands that no other workload uses. It leaves a dialogue at
// the first documented failure, and so also in the middle of a transaction or subscription.
func startDialogues(w *world) {
	all := strings.Split(strings.TrimSpace(dialogues), "\n\n")[1:]
	// With small limits or windows, a large value would keep the other clients waiting for seconds.
	if w.small || w.cluster.Links.Window < len(values["$LARGE"])/2 {
		all = slices.DeleteFunc(all, func(d string) bool { return strings.Contains(d, "$LARGE") })
	}
	w.spawn(&w.clients, func(r random) {
		c := w.newClient("talker", r, writer)
		c.timeout = pick(r, 0, 500*time.Millisecond)
		for w.goesOn(r.between(0, 2*w.think), draining) {
			table, dialogue := r.IntN(sharedTables), pick(r, all...)
			if !w.countsLocalReads || !strings.Contains(dialogue, "bcast") {
				c.talk(table, dialogue)
				c.hangUp()
			}
		}
	})
}

func (c *client) talk(table int, dialogue string) {
	id, result := c.do(table, "client", "id")
	if result != succeeded {
		return
	}
	dialogue = strings.NewReplacer("$K", "k"+strings.TrimSuffix(c.unique(), ","), "$ID", string(id.Text)).Replace(dialogue)
	for line := range strings.Lines(dialogue) {
		text, pattern, isCommand := strings.Cut(line, " =>")
		if !isCommand {
			c.sleep(c.think)
			continue
		}
		words, began := wordPattern.FindAllString(text, -1), c.now()
		for i := range words {
			words[i] = strings.ReplaceAll(strings.Trim(words[i], "`"), `\n`, "\n")
			words[i] = cmp.Or(values[words[i]], words[i])
		}
		if c.rand.oneIn(30) { // it leaves without waiting for the reply
			c.wait(func() { _ = c.conn.Send(words) })
			return
		}
		replies := c.exchange([][]string{words}, 0, false)
		if len(replies) == 0 {
			return
		}
		got := strings.TrimSpace(flatten(replies[0].Reply))
		if regexp.MustCompile("(?s)^(" + strings.TrimSpace(pattern) + ")$").MatchString(got) {
			continue
		}
		// Answers about the cluster leave out the servers and partitions that do not answer.
		if c.judge(replies[0].Reply, words, table, began) == succeeded && !(words[0] == "info" && c.mayFail(began, outage|shedding)) {
			c.fail("serial", "%.100q in %s at %v gets %.300q, want %s", words, tableNames[table], began, got, pattern)
		}
		return
	}
	c.Counts["dialogues"]++
}

func flatten(r resp.Reply) string {
	switch {
	case r.IsNull():
		return "nil"
	case r.IsError():
		return "-" + string(r.Text)
	case r.Text != nil:
		return string(r.Text)
	}
	var items []string
	for _, item := range r.Items {
		items = append(items, flatten(item))
	}
	return strings.Join(items, " ")
}
