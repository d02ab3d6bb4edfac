"""Celery with Redis as its broker and result backend, on two queues."""
import os

from celery import Celery, chord

from common import PATIENCE, URL, same, worker

app = Celery("celery_app", broker=URL, backend=URL)
app.conf.task_routes = {"total": {"queue": "urgent"}, "fatal": {"queue": "urgent"}}


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@app.task(name="flaky", bind=True)
def flaky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


@app.task(name="fatal", bind=True, acks_late=True)
def fatal(self):
    if not self.request.delivery_info.get("redelivered"):
        os._exit(1)
    return "redelivered"


if __name__ == "__main__":
    WORKER = "celery -q -A celery_app worker --pool threads --concurrency 4 --queues celery,urgent".split()
    orphan = fatal.delay()
    with worker(*WORKER) as process:
        process.wait(PATIENCE)
    # Workers do this too, by default for the tasks that were taken an hour ago.
    with app.connection(transport_options={"visibility_timeout": 0}) as connection:
        channel = connection.default_channel
        channel.client.delete(channel.unacked_mutex_key)  # the dead worker may hold it
        channel.qos.restore_visible()
    with worker(*WORKER):
        same("the dead worker's task", orphan.get(PATIENCE), "redelivered")
        results = [add.apply_async((i, i), priority=i % 10) for i in range(30)]
        same("results", [r.get(PATIENCE) for r in results], [2 * i for i in range(30)])
        same("chord", chord(add.s(i, 1) for i in range(10))(total.s()).get(PATIENCE), 55)
        same("retries", flaky.delay().get(PATIENCE), 2)
        same("workers that answer a broadcast", len(app.control.ping(timeout=PATIENCE, limit=1)), 1)
