"""Apache Pegasus' Python client against a cluster: suite.py METAS TABLE. The table is empty and stays with its records."""
import os
import subprocess
import sys

from twisted.internet import defer, reactor, task
from pypegasus.pgclient import Pegasus
from pypegasus.base.ttypes import error_types
from pypegasus.utils.tools import MultiGetOptions, ScanOptions

OK, NOT_FOUND = error_types.ERR_OK.value, error_types.ERR_OBJECT_NOT_FOUND.value


def same(what, got, want):
    if got != want:
        raise AssertionError("%s: got %r, want %r" % (what, got, want))


@defer.inlineCallbacks
def points(c):
    for i in range(32):  # more than partitions
        hash_key, value = b"point%d" % i, b"\x00v%d\xff" % i
        same("get nothing", (yield c.get(hash_key, b"s"))[0], NOT_FOUND)
        same("set", (yield c.set(hash_key, b"s", value))[0], OK)
        same("get", (yield c.get(hash_key, b"s")), (OK, value))
        same("exist", (yield c.exist(hash_key, b"s"))[0], OK)
        same("ttl", (yield c.ttl(hash_key, b"s")), (OK, -1))
        same("remove", (yield c.remove(hash_key, b"s"))[0], OK)
        same("get what was removed", (yield c.get(hash_key, b"s"))[0], NOT_FOUND)
    yield c.set(b"ttl", b"s", b"v", 1000)
    code, left = yield c.ttl(b"ttl", b"s")
    if code != OK or not 900 < left <= 1000:
        raise AssertionError("ttl is %r, %r" % (code, left))
    yield c.remove(b"ttl", b"s")


@defer.inlineCallbacks
def multi(c):
    kvs = {"s%02d" % i: "v%d" % i for i in range(20)}
    same("multi_set", (yield c.multi_set("multi", kvs))[0], OK)
    same("sort_key_count", (yield c.sort_key_count("multi")), (OK, 20))
    code, got = yield c.multi_get("multi", {"s03", "s07", "none"})
    same("multi_get", (code, {k: v for k, v in got.items()}), (OK, {b"s03": b"v3", b"s07": b"v7"}))
    options = MultiGetOptions()
    options.stop_inclusive = True
    code, got = yield c.multi_get_opt("multi", "s03", "s05", options)
    same("multi_get of a range", sorted(got), [b"s03", b"s04", b"s05"])
    same("multi_del", (yield c.multi_del("multi", set(kvs))), (OK, 20))
    same("sort_key_count of nothing", (yield c.sort_key_count("multi")), (OK, 0))


@defer.inlineCallbacks
def rows(c, options):
    got = []
    for scanner in c.get_unordered_scanners(3, options):
        while True:
            row = yield scanner.get_next()
            if row is None:
                break
            got.append(row[0])
        scanner.close()
    defer.returnValue(got)


@defer.inlineCallbacks
def scans(c):
    want = set()
    for i in range(60):
        for j in range(1 + i % 4):
            want.add(("scan%d" % i, "%d" % j))
            yield c.set("scan%d" % i, "%d" % j, "v")
    for batch in (1000, 7, 1):
        options = ScanOptions()
        options.batch_size = batch
        got = yield rows(c, options)
        same("records in batches of %d" % batch, (len(got), set(got)), (len(want), want))
    ordered = c.get_scanner("scan3", "0", "3", ScanOptions())
    for j in range(3):
        same("ordered scan", (yield ordered.get_next()), (("scan3", "%d" % j), b"v"))
    same("its end", (yield ordered.get_next()), None)


@defer.inlineCallbacks
def split(c):
    """Writes while the table is split by the command of PEGASUS_SPLIT. A write fails only with ERR_BUSY, after a
    server has stalled. No read fails, and no acknowledged write is lost."""
    splitting = subprocess.Popen(os.environ["PEGASUS_SPLIT"], shell=True)
    last, refused, i = {}, 0, 0
    while splitting.poll() is None or i < 64:
        code, _ = yield c.set(b"split%d" % (i % 32), b"s", b"%d" % i)
        if code == OK:
            last[i % 32] = b"%d" % i
        else:
            same("code of a refused write", code, error_types.ERR_BUSY.value)
            refused += 1
            yield task.deferLater(reactor, 1, lambda: None)  # the duration of the refusals
        i += 1
        yield task.deferLater(reactor, 0.002, lambda: None)
    same("status of the split", splitting.returncode, 0)
    for key, value in last.items():
        same("value after the split", (yield c.get(b"split%d" % key, b"s")), (OK, value))
        yield c.remove(b"split%d" % key, b"s")
    print("refused", refused)


@defer.inlineCallbacks
def missed(c, want):
    """Scans with a client that has been idle since before the split. Scans fail until it has asked meta, and then find all
    records; never a part of them."""
    for _ in range(20):
        try:
            got = yield rows(c, ScanOptions())
        except Exception as e:
            print("a scan was refused:", e)
            yield task.deferLater(reactor, 0.5, lambda: None)
            continue
        same("records after the split", set(got), want)
        return
    raise AssertionError("scans fail for good after a split")


@defer.inlineCallbacks
def run(_, metas, table):
    client = Pegasus(metas.split(","), table, 10000)
    same("the table opens", (yield client.init()), True)
    for test in (points, multi, scans):
        yield test(client)
        print("ok", test.__name__)
    idle = Pegasus(metas.split(","), table, 10000)
    same("the table opens", (yield idle.init()), True)
    records = set((yield rows(idle, ScanOptions())))
    yield split(client)
    print("ok split")
    yield missed(idle, records)
    print("ok missed")


task.react(run, sys.argv[1:])
