// Jedis and Lettuce in Sentinel mode: java Clients.java HOST:PORT... See sentinel_test.go.

import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.api.sync.RedisCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;
import java.util.logging.Level;
import java.util.logging.Logger;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisPoolConfig;
import redis.clients.jedis.JedisSentinelPool;

public class Clients {
    // Repeats a write that returns the INFO of its server.
    static void repeat(String name, Supplier<String> write) {
        new Thread(() -> {
            while (true) {
                try {
                    System.out.println(name + " " + write.get().replaceAll("(?s).*tcp_port:(\\d+).*", "$1"));
                } catch (RuntimeException e) {
                    System.out.println(name + " failed: " + e);
                }
                LockSupport.parkNanos(50_000_000);
            }
        }).start();
    }

    static void lettuce(String name, RedisCommands<String, String> commands) {
        repeat(name, () -> {
            commands.incr(name);
            return commands.info("server");
        });
    }

    public static void main(String[] addresses) {
        Logger.getLogger("").setLevel(Level.WARNING);
        JedisSentinelPool pool = new JedisSentinelPool("mymaster", new LinkedHashSet<>(List.of(addresses)), new JedisPoolConfig(), 12000);
        RedisClient client = RedisClient.create();
        RedisURI uri = RedisURI.create("redis-sentinel://" + String.join(",", addresses) + "?sentinelMasterId=mymaster&timeout=12s");
        RedisCommands<String, String> subscribed = MasterReplica.connect(client, StringCodec.UTF8, uri).sync();
        RedisCommands<String, String> plain = client.connect(uri).sync();

        lettuce("Lettuce", subscribed);
        lettuce("Lettuce-plain", plain);
        AtomicReference<HostAndPort> master = new AtomicReference<>(pool.getCurrentHostMaster());
        repeat("Jedis", () -> {
            try (Jedis jedis = pool.getResource()) {
                jedis.incr("Jedis");
                return jedis.info("server");
            } finally {
                // At a switch, Jedis closes only idle connections, and takes a borrowed one for a
                // connection to the new master.
                HostAndPort current = pool.getCurrentHostMaster();
                if (!current.equals(master.getAndSet(current))) {
                    pool.clear();
                }
            }
        });
    }
}
