"""redis-py in Sentinel mode: client.py HOST:PORT... See sentinel_test.go."""

import sys
import time

import redis
from redis.sentinel import Sentinel

sentinels = [(host, int(port)) for host, port in (a.split(":") for a in sys.argv[1:])]
client = Sentinel(sentinels, socket_timeout=2).master_for("mymaster", socket_timeout=12)
while True:
    try:
        client.incr("redis-py")
        print("redis-py", client.info("server")["tcp_port"], flush=True)
    except redis.RedisError as error:
        print("redis-py failed:", repr(error), flush=True)
    time.sleep(0.05)
