package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"pegasus/engine/redis/redistest"
	"pegasus/metasvc/console"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// rowWith is a script that reports whether a row of a table has cells with these texts.
func rowWith(cells ...string) string {
	list, _ := json.Marshal(cells) // strings always encode
	return fmt.Sprintf("[...document.querySelectorAll('tbody tr')].some((r) => %s.every((c) => [...r.cells].some((d) => d.innerText.trim() === c)))", list)
}

// follow clicks the link whose text starts with a prefix.
func (p *tab) follow(prefix string) {
	p.t.Helper()
	link := fmt.Sprintf("[...document.querySelectorAll('main a')].find((a) => a.innerText.startsWith(%q))", prefix)
	p.wait("there is a link "+prefix, link+"?.dispatchEvent(new MouseEvent('click', { bubbles: true }))")
}

func (p *tab) wantNoMarkup() {
	p.t.Helper()
	if eval[int](p, "(window.hurt ?? 0) + document.querySelectorAll('main b, main img').length") != 0 {
		p.t.Errorf("%s shows stored text as markup", eval[string](p, "location.hash"))
	}
}

// Keys that a Redis client has written are listed, decoded and paged, and the client is listed.
func TestRecordsAndRedis(t *testing.T) {
	o := healthy(t)
	client := redistest.Dial(t, strings.Split(os.Getenv("PEGASUS_REDIS"), ",")[0])
	run := func(words ...string) {
		t.Helper()
		var command [][]byte
		for _, w := range words {
			command = append(command, []byte(w))
		}
		testenv.Eventually(t, words[0]+" succeeds", func() bool {
			client.Send(resp.AppendCommand(nil, command...))
			return !strings.HasPrefix(client.Reply(), "-")
		})
	}
	p := open(t, desktop, consoleOf(o.Leader))
	p.excuse = "Failed to load resource" // a malformed key, and reads during a failover
	p.text("live, from")
	p.goTo("records")
	p.judgeLook("records-form")
	p.goTo("records/name=stat&key=absent")
	p.text("No records.")
	p.judgeLook("records-empty")

	run("client", "setname", "<b>worker</b>")
	run("select", "stat")
	fields := []string{"hset", "c:a&b=1", "binary", "\x00\xff\n", "long", strings.Repeat("long text ", 2000), "markup", rude}
	for i := range 60 {
		fields = append(fields, fmt.Sprintf("z%02d", i), `{"visits": 1}`)
	}
	run(fields...)
	run("set", "c:string", rude, "ex", "3600")
	run("rpush", "c:list", "first", "second")
	run("sadd", "c:set", "member")
	run("zadd", "c:zset", "1.5", "ann")
	run("xadd", "c:stream", "*", "event", "login")

	p.do(chromedp.SetValue(chromedp.CSS("input[name=key]"), "c:a&b=1"), chromedp.SendKeys(chromedp.CSS("input[name=key]"), kb.Enter))
	p.wait("binary bytes are escaped", rowWith("binary", `\x00\xFF\n`))
	p.text("<b>bold</b>")
	p.wantNoMarkup()
	p.onPhone("records-hash-key")
	p.follow("Next page")
	p.wait("the second page ends the hash key", rowWith("z59")+" && !"+rowWith("z00"))
	p.follow("First page")
	p.follow("long text")
	p.text("bytes 1 to 16384 of 20000")
	p.follow("Next page")
	p.text("bytes 16385 to 20000 of 20000")
	p.judgeLook("records-value")

	for key, cells := range map[string][]string{
		"c:a&b=1": {"z00", `{"visits": 1}`}, "c:list": {"1", "second"}, "c:set": {"member"},
		"c:zset": {"1.5", "ann"}, "c:stream": {"event", "login"},
	} {
		p.goTo("records/name=stat&as=redis&match=c:*")
		p.wait("the keys are listed with their types", rowWith("c:zset", "zset"))
		p.shot("records-keys")
		p.follow(key)
		p.wait(key+" is decoded", rowWith(cells...))
		p.judgeLook("records-" + key[2:])
	}
	p.goTo("records/name=stat&as=redis&key=c:string")
	p.text(`\xE2\x80\xAEreversed`)
	p.wantNoMarkup()
	p.judgeLook("records-string")
	p.goTo("records/name=stat")
	p.text("Sort key")
	p.judgeLook("records-table")
	p.goTo(`records/name=stat&key=\q`)
	p.text("is no escape")

	p.goTo("redis")
	p.wait("the client is listed", rowWith("<b>worker</b>", "xadd"))
	p.wantNoMarkup()
	p.onPhone("redis")
	p.goTo("metas")
	p.wait("the leader is listed", rowWith("leader", "alive"))
	p.onPhone("metas")
	p.goTo("users")
	p.text("Authentication is off")
	p.judgeLook("users-empty")
	p.goTo("duplications")
	p.text("No duplications.")
	p.judgeLook("duplications-empty")
}

// Duplications, users and meta servers that no small cluster has.
func TestFilledPages(t *testing.T) {
	f := newFake(t, size{nodes: 3, tables: 2, partitions: 1, host: longHost, table: longTable})
	name := f.over.Tables[0].Name
	f.mu.Lock()
	f.more = map[string]any{
		"/api/v1/duplications": console.Duplications{Duplications: []console.TableDuplication{
			{Source: name, Duplication: console.Duplication{ID: 1760000001, Cluster: "us-east", Table: name, Status: "DS_LOG", LagMS: 120, Behind: 7}},
			{Source: "carts", Duplication: console.Duplication{ID: 1760000002, Cluster: "asia", Table: "carts", Status: "DS_APP", LagMS: -1, Behind: -1}},
			{Source: "users", Duplication: console.Duplication{ID: 1760000003, Cluster: "asia", Table: "users", Status: "DS_PAUSE", LagMS: 7200_000, Behind: 123456, Trouble: rude}},
		}},
		"/api/v1/access": console.Access{
			Login: "allowed", Ranger: true, Administrators: []string{"admin"},
			Users:  []console.User{{Name: "admin", Groups: []string{}, Password: true}, {Name: rude, Groups: []string{"web", "ops"}}},
			Grants: []console.Grant{{To: "@ops", On: "@cluster", Rights: []string{"settings"}}, {To: "*", On: "shop.*", Rights: []string{"read", "write"}}},
		},
		"/api/v1/metas": console.Metas{Leader: f.over.Leader, Members: []console.Meta{
			{Address: f.over.Leader, State: "alive", Vote: true}, {Address: "meta-2:34601", State: "alive", Vote: true},
			{Address: "meta-3:34601", State: "unreachable", Vote: true}, {Address: "meta-4:34601", State: "catching up"},
		}},
	}
	f.mu.Unlock()
	p := open(t, look{1280, 900, true}, f.URL+"/console/")
	p.excuse = "http://meta-" // after a slow answer, the page asks all members
	p.text("live, from")
	for page, rows := range map[string][][]string{
		"duplications": {{"us-east", "running", "120 ms"}, {"carts", "copying"}, {"users", "paused", "2 h"}},
		"users":        {{"web, ops", "none"}, {"@ops", "group", "settings", "the cluster"}},
		"metas":        {{"meta-3:34601", "follower", "unreachable"}, {"meta-4:34601", "not voting yet"}},
	} {
		p.goTo(page)
		for _, cells := range rows {
			p.wait(fmt.Sprint(page, " has the row ", cells), rowWith(cells...))
		}
		p.wantNoMarkup()
		p.onPhone(page + "-filled")
	}
}
