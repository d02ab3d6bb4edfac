package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/redis/go-redis/v9"

	"pegasus/conf/testcluster"
)

// TestGoPlaces runs go-redis geo commands on a sorted set and a geo table, over RESP2 and RESP3.
func TestGoPlaces(t *testing.T) {
	for _, table := range []string{"places", "places_geo"} {
		if out, err := run("", "../../../bin/pegasus-shell", "--cluster", os.Getenv("PEGASUS_METAS"), "create", table); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	for _, table := range []string{"temp", "places"} {
		for _, protocol := range []int{2, 3} {
			t.Run(fmt.Sprint(table, protocol), func(t *testing.T) {
				c := redis.NewClient(&redis.Options{
					Addr: servers()[0], Protocol: protocol, ReadTimeout: testcluster.Timeout,
					OnConnect: func(ctx context.Context, conn *redis.Conn) error {
						return conn.Process(ctx, redis.NewStatusCmd(ctx, "select", table))
					},
				})
				defer c.Close()
				places(t, c, t.Name())
			})
		}
	}
}

func places(t *testing.T, c *redis.Client, key string) {
	ctx := t.Context()
	expect := func(err error, want, format string, got ...any) {
		t.Helper()
		if text := fmt.Sprintf(format, got...); err != nil || text != want {
			t.Errorf("got %s, %v; want %s", text, err, want)
		}
	}
	n, err := c.GeoAdd(ctx, key,
		&redis.GeoLocation{Name: "Bern", Longitude: 7.4474, Latitude: 46.948},
		&redis.GeoLocation{Name: "Thun", Longitude: 7.628, Latitude: 46.758},
		&redis.GeoLocation{Name: "Oslo", Longitude: 10.7522, Latitude: 59.9139}).Result()
	expect(err, "3", "%d", n)
	distance, err := c.GeoDist(ctx, key, "Bern", "Thun", "km").Result()
	expect(err, "25.2", "%.1f", distance)
	if err := c.GeoDist(ctx, key, "Bern", "Atlantis", "km").Err(); !errors.Is(err, redis.Nil) {
		t.Errorf("the distance to nowhere: %v", err)
	}
	at, err := c.GeoPos(ctx, key, "Thun", "Atlantis").Result()
	must(t, err)
	expect(nil, "&{7.6280 46.7580} true", "%.4f %t", at[0], at[1] == nil)
	hashes, err := c.GeoHash(ctx, key, "Oslo").Result()
	expect(err, "[u4xsu]", "%.5s", hashes)

	names, err := c.GeoSearch(ctx, key, &redis.GeoSearchQuery{Member: "Thun", Radius: 2000, RadiusUnit: "km", Sort: "DESC"}).Result()
	expect(err, "[Oslo Bern Thun]", "%s", names)
	found, err := c.GeoSearchLocation(ctx, key, &redis.GeoSearchLocationQuery{
		GeoSearchQuery: redis.GeoSearchQuery{Longitude: 7.4, Latitude: 47, BoxWidth: 100, BoxHeight: 100, BoxUnit: "km", Count: 1},
		WithCoord:      true, WithDist: true, WithHash: true,
	}).Result()
	must(t, err)
	//lint:ignore SA1019 applications still send GEORADIUS
	near, err := c.GeoRadius(ctx, key, 7.4, 47, &redis.GeoRadiusQuery{Radius: 10, WithCoord: true, WithDist: true, WithGeoHash: true}).Result()
	must(t, err)
	if found = append(found, near...); len(found) != 2 {
		t.Fatalf("two searches for one place have found %v", found)
	}
	for _, l := range found {
		expect(nil, "Bern 6.8 7.4474 true", "%s %.1f %.4f %t", l.Name, l.Dist, l.Longitude, l.GeoHash > 0)
	}
}
