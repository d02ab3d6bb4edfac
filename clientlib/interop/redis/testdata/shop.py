"""A shop that was written for a standalone Redis. It knows only the address in REDIS_ADDRESS."""
import os
import threading

import redis

PATIENCE = 120
HOST, PORT = os.environ["REDIS_ADDRESS"].split(":")
data, cache, jobs, scratch = (
    redis.Redis(HOST, int(PORT), db=number, decode_responses=True, socket_timeout=PATIENCE) for number in (0, 1, 2, 15))


def same(got, want):
    if got != want:
        raise AssertionError("got %r, want %r" % (got, want))


def next_message(subscription):
    return next(m for m in subscription.listen() if m["type"] in ("message", "pmessage"))


def separate_databases():
    for number, db in enumerate((data, cache, jobs, scratch)):
        db.set("owner", number)
    same([db.getdel("owner") for db in (data, cache, jobs, scratch)], ["0", "1", "2", "3"])


def register_users():
    for name in ("ann", "bob"):
        user = data.incr("users:next")
        pipe = data.pipeline()  # a transaction, by default
        pipe.hset("user:%d" % user, mapping={"name": name, "balance": 100}).sadd("users", user).set("login:" + name, user)
        same(pipe.execute(), [2, 1, True])


def transfer_money():
    def move(pipe):
        source, target = (int(pipe.hget(key, "balance")) for key in ("user:1", "user:2"))
        pipe.multi()
        pipe.hset("user:1", "balance", source - 1).hset("user:2", "balance", target + 1)

    threads = [threading.Thread(target=lambda: [data.transaction(move, "user:1", "user:2") for _ in range(5)]) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    same([data.hget(key, "balance") for key in ("user:1", "user:2")], ["85", "115"])


def reserve_stock():
    reserve = data.register_script("""
        if tonumber(redis.call('get', KEYS[1])) < tonumber(ARGV[1]) then return -1 end
        redis.call('hincrby', KEYS[2], KEYS[1], ARGV[1])
        return redis.call('decrby', KEYS[1], ARGV[1])""")
    data.set("stock:tea", 5)
    same([reserve(keys=["stock:tea", "cart:1"], args=[3]) for _ in range(2)], [2, -1])
    same(data.hgetall("cart:1"), {"stock:tea": "3"})


def check_out_under_a_lock():
    with data.lock("lock:cart:1", timeout=PATIENCE):
        same(data.lock("lock:cart:1").acquire(blocking=False), False)
        data.rename("cart:1", "order:1")
    same((data.exists("cart:1", "lock:cart:1"), data.hlen("order:1")), (0, 1))


def rank_products():
    data.zadd("sales:monday", {"tea": 3, "rice": 1})
    data.zadd("sales:tuesday", {"rice": 4, "salt": 2})
    same(data.zunionstore("sales:week", ["sales:monday", "sales:tuesday"]), 3)
    same(data.zrevrange("sales:week", 0, 1), ["rice", "tea"])


def work_through_a_queue():
    done = []
    worker = threading.Thread(target=lambda: done.extend(jobs.blmove("waiting", "active", PATIENCE) for _ in range(3)))
    worker.start()
    jobs.rpush("waiting", "a", "b", "c")
    worker.join()
    same(done, ["a", "b", "c"])
    same(jobs.brpop(["urgent", "active"], PATIENCE), ("active", "c"))


def consume_orders():
    jobs.xgroup_create("orders", "packers", id="0", mkstream=True)
    entry = jobs.xadd("orders", {"order": 1})
    same(jobs.xreadgroup("packers", "ann", {"orders": ">"}, block=PATIENCE * 1000), [["orders", [(entry, {"order": "1"})]]])
    same(jobs.pipeline().xack("orders", "packers", entry).incr("packed").execute(), [1, 1])


def announce_an_offer():
    with cache.pubsub() as subscription:
        subscription.subscribe("offers")
        same(subscription.get_message(timeout=PATIENCE)["type"], "subscribe")
        same(data.publish("offers", "tea"), 1)  # channels are shared by all databases
        same(next_message(subscription)["data"], "tea")


def notice_an_expired_session():
    cache.config_set("notify-keyspace-events", "Ex")
    with cache.pubsub() as subscription:
        subscription.subscribe("__keyevent@1__:expired")
        same(subscription.get_message(timeout=PATIENCE)["type"], "subscribe")
        cache.set("session:ann", 1, px=50)
        same(next_message(subscription)["data"], "session:ann")


def invalidate_pages():
    pipe = cache.pipeline()
    for n in range(300):
        pipe.setex("page:%d" % n, 3600, "<html>")
    pipe.set("menu", "<nav>").execute()
    same(cache.unlink(*set(cache.scan_iter("page:*", count=50))), 300)
    same(cache.keys(), ["menu"])


def clear_the_cache():
    scratch.mset({"a": 1, "b": 2})
    same(cache.flushdb(), True)
    same({name: db["keys"] for name, db in data.info("keyspace").items()}, {"db0": data.dbsize(), "db2": 3, "db15": 2})
    same(data.flushall(), True)
    same([db.dbsize() for db in (data, cache, jobs, scratch)], [0, 0, 0, 0])


for step in (separate_databases, register_users, transfer_money, reserve_stock, check_out_under_a_lock, rank_products, work_through_a_queue,
             consume_orders, announce_an_offer, notice_an_expired_session, invalidate_pages, clear_the_cache):
    step()
    print("passed:", step.__name__)
