"""RQ runs the jobs of two queues in a forking worker: priority, a dependency, retries and failures."""
import operator

import redis
from rq import Queue, Retry, Worker

from common import URL, same

connection = redis.Redis.from_url(URL)
high, low = Queue("high", connection=connection), Queue("low", connection=connection)
jobs = [queue.enqueue(operator.mul, i, i) for i, queue in enumerate([low] * 5 + [high] * 5)]
dependent = high.enqueue(operator.add, 1, 2, depends_on=jobs[4])
failing = low.enqueue(operator.truediv, 1, 0, retry=Retry(max=2))
Worker([high, low], connection=connection).work(max_idle_time=1, logging_level="CRITICAL")  # a burst would not block
same("results", [job.return_value(refresh=True) for job in jobs], [i * i for i in range(10)])
same("order", sorted(jobs, key=lambda job: job.latest_result().created_at), jobs[5:] + jobs[:5])
same("dependent job", dependent.return_value(refresh=True), 3)
same("failed jobs", low.failed_job_registry.get_job_ids(), [failing.id])
same("traceback", "ZeroDivisionError" in failing.latest_result().exc_string, True)
same("queued jobs", (high.count, low.count), (0, 0))
low.failed_job_registry.requeue(failing.id)
same("emptied jobs", low.empty(), 1)
same("emptied job", low.fetch_job(failing.id), None)
