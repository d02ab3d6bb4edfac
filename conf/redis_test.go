package conf

import (
	"maps"
	"strings"
	"testing"
)

func TestTablesOfPoints(t *testing.T) {
	const port = "[redis]\nlisten = \"127.0.0.1:6379\"\ntables = [\"t\"]\n"
	c, err := LoadReplica(write(t, port+`geo = ["a=a_geo", "b:1=b:2"]`))
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Redis.Indexes(); !maps.Equal(got, map[string]string{"a": "a_geo", "b:1": "b:2"}) {
		t.Errorf("the indexes are %v", got)
	}
	for text, want := range map[string]string{
		`geo = ["a"]`:            "want a table and its index",
		`geo = ["a="]`:           "want a table and its index",
		`geo = ["a = b"]`:        "want a table and its index",
		`geo = ["a=a"]`:          `the table "a" is named twice`,
		`geo = ["a=i", "b=i"]`:   `the table "i" is named twice`,
		`geo_latitude_field = 4`: "want another field",
		`geo_level = 30`:         "want 1 to 29",
	} {
		if _, err := LoadReplica(write(t, port+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestRedisAddresses(t *testing.T) {
	const port = "listen = \"127.0.0.1:6379\"\ntables = [\"t\"]\n"
	const sentinel = port + "sentinel_listen = \"0.0.0.0:26379\"\n"
	for text, want := range map[string]string{
		port + `advertise = "db-1.example.:7001"`:          "",
		sentinel + `sentinel_advertise = "[fd00::1]:7002"`: "",
		`advertise = "db1:7001"`:                           "needs redis.listen",
		port + `advertise = "0.0.0.0:7001"`:                "other machines can connect to",
		port + `advertise = "[fe80::1%eth0]:7001"`:         "other machines can connect to",
		port + `advertise = "a,b:7001"`:                    "want a host name or an IP address",
		port + `advertise = ":7001"`:                       "redis.advertise",
		port + `advertise = "db1"`:                         "redis.advertise",
		port + `sentinel_advertise = "db1:7002"`:           "needs redis.sentinel_listen",
		`sentinel_listen = "127.0.0.1:26379"`:              "needs redis.listen",
		sentinel + `sentinel_names = []`:                   "needs a name in redis.sentinel_names",
		port + `sentinel_listen = "127.0.0.2:6379"`:        "want a port that redis.listen",
		port + `sentinel_listen = "127.0.0.2:34801"`:       "want a port that redis.listen",
		sentinel + "[debug]\nlisten = \"127.0.0.1:26379\"": "want a port that redis.sentinel_listen does not use",
	} {
		_, err := LoadReplica(write(t, "[redis]\n"+text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
