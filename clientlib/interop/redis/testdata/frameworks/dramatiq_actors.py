"""Dramatiq on two queues: a worker that dies, results, a delay, retries and dead letters."""
import os

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend

from common import PATIENCE, URL, same, until, worker

broker = RedisBroker(url=URL)
broker.add_middleware(Results(backend=RedisBackend(url=URL)))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True)
def square(n):
    return n * n


@dramatiq.actor(queue_name="urgent", store_results=True, max_retries=2, min_backoff=10)
def flaky(name, failures, dies=False):
    attempt = broker.client.incr("dramatiq-attempts:" + name)
    if attempt <= failures:
        if dies:
            os._exit(1)
        raise ValueError("once more")
    return attempt


def result(message):
    return message.get_result(block=True, timeout=PATIENCE * 1000)


if __name__ == "__main__":
    orphan = flaky.send("orphan", 1, dies=True)
    with worker("dramatiq", "dramatiq_actors", "--processes", "1") as process:
        process.wait(PATIENCE)
    # Maintenance requeues the messages of silent workers. It normally runs with few commands.
    janitor = RedisBroker(url=URL, heartbeat_timeout=0, maintenance_chance=1_000_000)
    until(lambda: janitor.do_qsize("urgent") and broker.client.llen("dramatiq:urgent"))

    dramatiq.Worker(broker, worker_threads=4).start()
    same("attempts after the worker's death", result(orphan), 2)
    same("results", [result(m) for m in [square.send(i) for i in range(30)]], [i * i for i in range(30)])
    same("delayed message", result(square.send_with_options(args=(7,), delay=200)), 49)
    same("attempts", result(flaky.send("retried", 2)), 3)
    flaky.send("hopeless", 99)
    until(lambda: broker.client.zcard("dramatiq:urgent.XQ") == 1)
    broker.join("default")
    broker.flush_all()
    same("remaining messages", broker.client.keys("dramatiq:*.msgs"), [])
