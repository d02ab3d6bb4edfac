// Jedis and Lettuce against a cluster: java Suite.java HOST:PORT keys|slots.

import io.lettuce.core.GeoArgs;
import io.lettuce.core.GeoSearch;
import io.lettuce.core.RedisClient;
import io.lettuce.core.ScanIterator;
import io.lettuce.core.SetArgs;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisCluster;
import redis.clients.jedis.args.GeoUnit;
import redis.clients.jedis.commands.JedisCommands;
import redis.clients.jedis.params.SetParams;

public class Suite {
    static void same(String what, Object got, Object want) {
        if (!Objects.equals(got, want)) {
            throw new AssertionError(what + ": got " + got + ", want " + want);
        }
    }

    static void jedis(JedisCommands c, String k) {
        for (int i = 0; i < 20; i++) { // some for each server
            same(k + " set", c.set(k + i, "" + i, SetParams.setParams().ex(1000)), "OK");
            same(k + " incr", c.incr(k + i), i + 1L);
        }
        same(k + " get of nothing", c.get(k + "none"), null);
        c.hset(k + "h", Map.of("a", "1", "b", "2"));
        same(k + " hgetall", c.hgetAll(k + "h"), Map.of("a", "1", "b", "2"));
        c.zadd(k + "z", Map.of("a", 2.5, "b", 1.0));
        same(k + " zrange", c.zrange(k + "z", 0, -1), List.of("b", "a"));
        c.rpush(k + "l", "job");
        same(k + " blpop", c.blpop(5, k + "l"), List.of(k + "l", "job"));
        c.geoadd(k + "g", 7.4474, 46.948, "Bern");
        same(k + " geosearch", c.geosearch(k + "g", "Bern", 1, GeoUnit.KM).get(0).getMemberByString(), "Bern");
    }

    static void lettuce(RedisClusterCommands<String, String> c, String k) {
        for (int i = 0; i < 20; i++) {
            same(k + " set", c.set(k + i, "" + i, SetArgs.Builder.ex(1000)), "OK");
            same(k + " incr", c.incr(k + i), i + 1L);
        }
        same(k + " mget", c.mget(k + 1, k + "none", k + 2).stream().map(v -> v.getValueOrElse("-")).toList(), List.of("2", "-", "3"));
        c.hset(k + "h", Map.of("a", "1", "b", "2"));
        same(k + " hscan", ScanIterator.hscan(c, k + "h").stream().count(), 2L);
        c.sadd(k + "s", "x", "y");
        same(k + " smembers", c.smembers(k + "s"), Set.of("x", "y"));
        c.zadd(k + "z", 2.5, "a");
        same(k + " zscore", c.zscore(k + "z", "a"), 2.5);
        c.geoadd(k + "g", 7.4474, 46.948, "Bern");
        var near = c.geosearch(k + "g", GeoSearch.fromCoordinates(7.4, 47), GeoSearch.byRadius(10, GeoArgs.Unit.km), new GeoArgs().withDistance());
        same(k + " geosearch", Math.round(near.get(0).getDistance()), 7L);
    }

    static void ofOneServer(String address) {
        var server = HostAndPort.from(address);
        try (var c = new Jedis(server.getHost(), server.getPort(), 30_000)) {
            jedis(c, "jedis");
            c.watch("{j}a");
            var t = c.multi();
            t.incr("{j}a");
            t.incrBy("{j}b", 5);
            same("jedis exec", t.exec(), List.of(1L, 5L));
        }
        try (var client = RedisClient.create("redis://" + address)) {
            var c = client.connect().sync();
            lettuce(c, "lettuce");
            c.multi();
            c.incr("{l}a");
            c.incrby("{l}b", 5);
            same("lettuce exec", c.exec().stream().toList(), List.of(1L, 5L));
        }
    }

    public static void main(String[] args) {
        if (args[1].equals("keys")) {
            ofOneServer(args[0]);
        }
        try (var c = new JedisCluster(HostAndPort.from(args[0]), 30_000)) {
            jedis(c, "jediscluster");
            same("servers that Jedis knows", c.getClusterNodes().size(), 3);
        }
        try (var client = RedisClusterClient.create("redis://" + args[0])) {
            lettuce(client.connect().sync(), "lettucecluster");
            same("servers that Lettuce knows", client.getPartitions().size(), 3);
        }
        System.out.println("all well");
    }
}
