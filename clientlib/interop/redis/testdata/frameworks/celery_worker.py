"""A Celery worker; jobSystem in workers_test.go describes the arguments."""
import sys
import time

from celery import Celery

from common import URL

app = Celery("celery_worker", broker=URL)


@app.task(name="again")
def again(queue, mark, left, pause):
    with open(mark, "a") as file:
        file.write(".")
    time.sleep(pause / 1000)
    if left > 1:
        again.apply_async((queue, mark, left - 1, pause), queue=queue)


if sys.argv[1] == "work":
    pool = "solo" if sys.argv[2] == "1" else "prefork"
    app.worker_main(["--quiet", "worker", "--pool", pool, "--concurrency", sys.argv[2], "--queues", "celery-high,celery-low"])
else:
    for name in ["celery-high", "celery-low"] * 8:
        again.apply_async((name, sys.argv[2], int(sys.argv[3]), int(sys.argv[4])), queue=name)
