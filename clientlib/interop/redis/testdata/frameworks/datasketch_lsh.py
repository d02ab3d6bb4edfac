"""The MinHashLSH of datasketch gives the same answers with Redis storage as in memory."""
import pickle

from datasketch import MinHash, MinHashLSH

from common import ADDRESS, same

HOST, PORT = ADDRESS.split(":")


def sketch(topic: int, variant: int) -> MinHash:
    """Variants of a topic share 50 of their 51 words, and topics share none."""
    minhash = MinHash(num_perm=128)
    minhash.update_batch([b"%d word %d" % (topic, n) for n in range(50)] + [b"%d variant %d" % (topic, variant)])
    return minhash


def variants(topic: int) -> set[str]:
    return {"doc%d.%d" % (topic, variant) for variant in range(3)}


documents = {"doc%d.%d" % (topic, variant): sketch(topic, variant) for topic in range(20) for variant in range(3)}
stored = MinHashLSH(threshold=0.8, num_perm=128, storage_config={
    "type": "redis", "basename": b"lsh", "redis": {"host": HOST, "port": int(PORT)}})
memory = MinHashLSH(threshold=0.8, num_perm=128)

for index in stored, memory:
    index.insert("doc0.0", documents["doc0.0"])
    with index.insertion_session() as session:  # a transaction for each band
        for name in list(documents)[1:]:
            session.insert(name, documents[name])

for topic in range(20):
    same("query", set(stored.query(sketch(topic, 9))), variants(topic))
same("query of an unknown topic", stored.query(sketch(99, 0)), [])
same("bucket sizes", stored.get_counts(), memory.get_counts())
same("query of a reopened index", set(pickle.loads(pickle.dumps(stored)).query(sketch(5, 9))), variants(5))

for topic in 1, 2:
    stored.add_to_query_buffer(sketch(topic, 9))
    same("buffered query", set(stored.collect_query_buffer()), variants(topic))

stored.remove("doc0.0")
same("membership", ("doc0.0" in stored, "doc0.1" in stored), (False, True))
same("query after remove", set(stored.query(sketch(0, 9))), {"doc0.1", "doc0.2"})
with stored.deletion_session() as deletions:
    for name in list(documents)[1:-1]:
        deletions.remove(name)
same("queries after a deletion session", [stored.query(sketch(topic, 9)) for topic in range(20)], [[]] * 19 + [["doc19.2"]])
