"""A Celery worker for workers_test.go: celery_worker.py work|add FILE."""
import pathlib
import sys
import time

from celery import Celery

from common import URL

app = Celery("celery_worker", broker=URL)


@app.task(name="again")
def again(mark):
    pathlib.Path(mark).touch()
    time.sleep(0.02)
    again.delay(mark)


if sys.argv[1] == "work":
    app.worker_main(["--quiet", "worker", "--concurrency", "2"])
else:
    for _ in range(10):
        again.delay(sys.argv[2])
