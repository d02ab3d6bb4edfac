"""arq runs immediate, deferred, retried, failing, unique and aborted jobs on two workers."""
import asyncio
from datetime import datetime, timedelta, timezone
from typing import Any

from arq import ArqRedis, Retry, Worker, create_pool
from arq.connections import RedisSettings
from arq.jobs import Job, JobStatus

from common import PATIENCE, URL, same

SETTINGS = RedisSettings.from_dsn(URL)
SETTINGS.conn_timeout = PATIENCE
POLL_SECONDS = 0.05
squared: list[int] = []


async def square(ctx: dict[str, Any], n: int) -> int:
    squared.append(n)
    return n * n


async def flaky(ctx: dict[str, Any]) -> int:
    attempt: int = ctx["job_try"]
    if attempt < 3:
        raise Retry(defer=POLL_SECONDS)
    return attempt


async def broken(ctx: dict[str, Any]) -> None:
    raise ValueError("out of stock")


async def now(ctx: dict[str, Any]) -> datetime:
    return datetime.now(timezone.utc)


async def enqueue(pool: ArqRedis, function: str, *args: Any, **options: Any) -> Job:
    job = await pool.enqueue_job(function, *args, **options)
    if job is None:
        raise AssertionError("%s was refused as a duplicate" % function)
    return job


async def result(job: Job) -> Any:
    return await job.result(timeout=PATIENCE, poll_delay=POLL_SECONDS)


async def enqueue_squares(pool: ArqRedis) -> list[Job]:
    """Enqueues the numbers up to 30. Several producers compete for the ID of the last job."""
    jobs = [await enqueue(pool, "square", n) for n in range(30)]
    rivals = await asyncio.gather(*(pool.enqueue_job("square", 30, _job_id="unique") for _ in range(8)))
    jobs += [job for job in rivals if job]
    same("accepted jobs", len(jobs), 31)
    same("queued jobs", sorted(job.args[0] for job in await pool.queued_jobs()), list(range(31)))
    return jobs


async def check_results(pool: ArqRedis, squares: list[Job]) -> None:
    same("results", [await result(job) for job in squares], [n * n for n in range(31)])
    same("job with the ID of a result", await pool.enqueue_job("square", 30, _job_id="unique"), None)
    same("attempts", await result(await enqueue(pool, "flaky")), 3)

    failure, = await asyncio.gather(result(await enqueue(pool, "broken")), return_exceptions=True)
    same("failure", repr(failure), "ValueError('out of stock')")

    due = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(seconds=2)
    same("deferred job ran when due", await result(await enqueue(pool, "now", _defer_until=due)) >= due, True)

    tomorrow = await enqueue(pool, "square", 99, _defer_by=timedelta(days=1))
    same("status", await tomorrow.status(), JobStatus.deferred)
    same("abort", await tomorrow.abort(timeout=PATIENCE, poll_delay=POLL_SECONDS), True)

    same("each job ran once", sorted(squared), list(range(31)))
    same("stored results", len(await pool.all_job_results()), 35)
    same("remaining jobs", await pool.queued_jobs(), [])


async def main() -> None:
    pool = await create_pool(SETTINGS)
    squares = await enqueue_squares(pool)
    workers = [Worker([square, flaky, broken, now], redis_settings=SETTINGS, poll_delay=POLL_SECONDS,
                      allow_abort_jobs=True, handle_signals=False) for _ in range(2)]
    checks = asyncio.create_task(check_results(pool, squares))
    running = [asyncio.create_task(worker.async_run()) for worker in workers]
    # A worker ends only with an error, which is more useful than the timeout of a result.
    done, _ = await asyncio.wait([checks, *running], return_when=asyncio.FIRST_COMPLETED)
    for task in done:
        task.result()
    same("the checks are complete", checks.done(), True)


asyncio.run(main())
