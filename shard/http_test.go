package shard

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"
)

func (c *cluster) page(path string) (status int, body string) {
	c.t.Helper()
	return pageOf(c.t, c.opts.Listen, path)
}

func pageOf(t testing.TB, server, path string) (status int, body string) {
	t.Helper()
	client := http.Client{Timeout: patience}
	resp, err := client.Get("http://" + server + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// sample returns the value of a series in Prometheus' text format; ok is false when it is not there.
func sample(text, series string) (v float64, ok bool) {
	m := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` (\S+)$`).FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	v, err := strconv.ParseFloat(m[1], 64)
	return v, err == nil
}
