"""sizes.py pipeline|value: redis-py with its defaults, at sizes that applications reach."""
import random
import sys

import redis

from common import URL, same

db = redis.Redis.from_url(URL)


def pipeline():
    users = {"user:%d" % n: b"%0100d" % n for n in range(10_000)}
    pipe = db.pipeline()  # a transaction, by default
    for key, value in users.items():
        pipe.set(key, value)
    same("successful replies", pipe.execute().count(True), len(users))
    same("the values are stored", db.mget(users) == list(users.values()), True)


def value():
    report = random.Random(1).randbytes(2 << 20)
    db.set("report", report, ex=3600)
    same("the value is stored", db.get("report") == report, True)


{"pipeline": pipeline, "value": value}[sys.argv[1]]()
