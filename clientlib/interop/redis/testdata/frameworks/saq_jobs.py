"""SAQ on two queues: results, a retry, an abort, and the job of a worker that dies."""
import asyncio
import os
import time

from saq import Queue, Status, Worker

from common import PATIENCE, URL, same, worker


async def square(ctx, n):
    return n * n


async def flaky(ctx, dies):
    if ctx["job"].attempts == 1:
        if dies:
            os._exit(1)
        raise ValueError("once more")
    return ctx["job"].attempts


queues = [Queue.from_url(URL, name=name) for name in ("urgent", "default")]
settings = {"queue": queues[0], "functions": [square, flaky], "timers": {"sweep": 1}}


async def result(job):
    async with asyncio.timeout(PATIENCE):
        while job.status != Status.COMPLETE:  # a swept job is aborted before it is retried
            await asyncio.sleep(0.05)
            await job.refresh()
    return job.result


async def main():
    orphan = await queues[0].enqueue("flaky", dies=True, retries=9, timeout=2)
    # SAQ loses a job if its worker dies during a sweep, so the lock of the sweeps is held meanwhile.
    await queues[0].redis.set("saq:urgent:sweep", 1)
    with worker("saq", "saq_jobs.settings") as process:
        process.wait(PATIENCE)
    await queues[0].redis.delete("saq:urgent:sweep")
    running = [asyncio.create_task(Worker(**settings | {"queue": queue}).start()) for queue in queues]
    same("the dead worker's job ran again", await result(orphan) > 1, True)
    for queue in queues:
        jobs = [await queue.enqueue("square", n=n, retries=9) for n in range(15)]
        same("results", [await result(job) for job in jobs], [n * n for n in range(15)])
        same("a retry", await result(await queue.enqueue("flaky", dies=False, retries=9)) > 1, True)
        same("scheduled job", await result(await queue.enqueue("square", n=7, retries=9, scheduled=int(time.time()) + 1)), 49)
        tomorrow = await queue.enqueue("square", n=0, scheduled=int(time.time()) + 86400)
        await tomorrow.abort("not needed")
        same("status", (await queue.job(tomorrow.key)).status, Status.ABORTED)
    same("running workers", [task.done() for task in running], [False, False])


if __name__ == "__main__":
    asyncio.run(main())
