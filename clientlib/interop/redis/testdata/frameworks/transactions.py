"""redis-py with its defaults uses keys without hash tags together."""
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.client import Pipeline

from common import URL, same

db = redis.Redis.from_url(URL, decode_responses=True)
accounts = ["account:%d" % n for n in range(8)]

pipe = db.pipeline()  # a transaction, by default
for account in accounts:
    pipe.set(account, 100).sadd("accounts", account)
same("pipeline", pipe.scard("accounts").mget(accounts).execute(), [True, 1] * 8 + [8, ["100"] * 8])


def transfer(n: int) -> int:
    """Moves a unit to the next account, and returns the total of all accounts."""
    source, target = accounts[n % 7], accounts[n % 7 + 1]

    def move(pipe: Pipeline) -> None:
        debited, credited = map(int, pipe.mget(source, target))
        pipe.multi()
        pipe.set(source, debited - 1).set(target, credited + 1)

    db.transaction(move, source, target)
    return sum(map(int, db.mget(accounts)))


with ThreadPoolExecutor(4) as pool:
    same("totals during transfers", list(pool.map(transfer, range(35))), [800] * 35)
same("balances", db.mget(accounts), ["95"] + ["100"] * 6 + ["105"])

merge = db.register_script("return redis.call('incrby', KEYS[2], redis.call('getdel', KEYS[1]))")
same("script", merge(keys=accounts[:2]), 195)
same("rename", db.rename(accounts[1], "account:joint"), True)
same("balances after rename", db.mget(*accounts[:2], "account:joint"), [None, None, "195"])
same("delete", db.delete(*accounts, "account:joint", "accounts"), 8)
