"""LangChain's RedisStore writes, reads, lists and deletes batches of keys."""
from concurrent.futures import ThreadPoolExecutor

import redis
from langchain_community.storage import RedisStore

from common import URL, same

client = redis.Redis.from_url(URL)
documents = RedisStore(client=client, namespace="documents")
drafts = RedisStore(redis_url=URL, namespace="drafts", ttl=600)

chunks = {"chunk%d" % n: b"text %d" % n for n in range(200)}
names = list(chunks)
documents.mset([*chunks.items(), ("title", b"Tea")])
drafts.mset([("chunk0", b"draft"), ("chunk1", b"")])
same("mget", documents.mget([*names, "missing"]), [*chunks.values(), None])
same("mget in another namespace", drafts.mget(names[:3]), [b"draft", b"", None])
same("ttl", (client.ttl("documents/chunk0"), 0 < client.ttl("drafts/chunk0") <= 601), (-1, True))
same("yield_keys", set(documents.yield_keys()), {*names, "title"})
same("yield_keys with a prefix", set(documents.yield_keys(prefix="chunk*")), set(names))

documents.mdelete([*names[1:], "missing"])
same("mget after mdelete", documents.mget(names[:3]), [b"text 0", None, None])
same("keys after mdelete", set(documents.yield_keys()), {"chunk0", "title"})
same("keys of another namespace", set(drafts.yield_keys()), {"chunk0", "chunk1"})


def rewrite_and_read(edition: int) -> int:
    """Returns the number of editions in a batch that other threads overwrite meanwhile."""
    documents.mset([(name, b"%d" % edition) for name in names[:20]])
    return len(set(documents.mget(names[:20])))


with ThreadPoolExecutor(4) as pool:
    same("editions in each mget", list(pool.map(rewrite_and_read, range(40))), [1] * 40)
