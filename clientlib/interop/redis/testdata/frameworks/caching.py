"""The local cache of redis-py follows its own writes and those of another client."""
import time

import redis
from redis.cache import CacheConfig

from common import CLUSTER, PATIENCE, URL, same

kind = redis.RedisCluster if CLUSTER else redis.Redis
cached, writer = kind.from_url(URL, protocol=3, cache_config=CacheConfig()), kind.from_url(URL)


def await_value(want):
    deadline = time.monotonic() + PATIENCE
    while cached.get("py:price") != want and time.monotonic() < deadline:
        time.sleep(0.01)
    same("cached price", cached.get("py:price"), want)


for price in range(20):
    writer.set("py:price", price)
    await_value(b"%d" % price)
node = cached.get_node_from_key("py:price").redis_connection if CLUSTER else cached
same("cached entries", node.get_cache().size, 1)
for price in range(20):
    cached.set("py:price", price)
    same("own write", cached.get("py:price"), b"%d" % price)
writer.pexpire("py:price", 500)
await_value(None)
