"""Django's cache API on the backend in the first argument."""
import sys

import django
from django.conf import settings

from common import NEEDS_TAGS, URL, concurrently, same

name = sys.argv[1].split(".")[0]
settings.configure(CACHES={"default": {
    "BACKEND": sys.argv[1], "LOCATION": URL, "KEY_PREFIX": "{%s}" % name if NEEDS_TAGS else name}})
django.setup()
from django.core.cache import cache  # it needs the settings

cache.set("user", {"name": "Ann"}, 600)
same("get", cache.get("user"), {"name": "Ann"})
same("add of an existing key", cache.add("user", 1), False)
same("touch", cache.touch("user", 900), True)
pages = {"page:%d" % i: i for i in range(20)}
cache.set_many(pages, 600)
same("get_many", cache.get_many(pages), pages)
cache.delete_many(["page:0", "page:1"])
same("delete_many", cache.get_many(pages), {"page:%d" % i: i for i in range(2, 20)})
cache.set("hits", 0, 600)
concurrently(4, 100, lambda: cache.incr("hits"))
same("incr", cache.get("hits"), 400)

if name == "django_redis":
    same("ttl", 600 < cache.ttl("user") <= 900, True)
    same("delete_pattern", cache.delete_pattern("page:*"), 18)
    same("keys after delete_pattern", sorted(cache.keys("*")), ["hits", "user"])
    with cache.lock("report", timeout=600):
        same("second lock", cache.lock("report").acquire(blocking=False), False)
    same("lock after release", cache.lock("report").acquire(blocking=False), True)

cache.set_many(pages, None)
same("get_many without a timeout", cache.get_many(pages), pages)
cache.clear()
same("get_many after clear", cache.get_many([*pages, "user", "hits"]), {})
