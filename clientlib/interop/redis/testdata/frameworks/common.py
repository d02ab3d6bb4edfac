"""The server under test, as frameworks_test.go describes it in the environment."""
import contextlib
import os
import subprocess
import sys
import threading
import time

ADDRESS = os.environ["REDIS_ADDRESS"]
URL = "redis://%s/0" % ADDRESS
# In the other layouts, keys that are used together need a hash tag.
NEEDS_TAGS = os.environ["REDIS_LAYOUT"] not in ("single", "spread")
CLUSTER = os.environ["REDIS_LAYOUT"] == "slots"
PATIENCE = 120


def same(what, got, want):
    if got != want:
        raise AssertionError("%s: got %r, want %r" % (what, got, want))


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(0.05)


def concurrently(threads, repeats, work):
    pool = [threading.Thread(target=lambda: [work() for _ in range(repeats)]) for _ in range(threads)]
    for thread in pool:
        thread.start()
    for thread in pool:
        thread.join()


@contextlib.contextmanager
def worker(*arguments):
    """Runs a Python module beside the caller."""
    process = subprocess.Popen([sys.executable, "-m", *arguments], cwd=os.path.dirname(__file__))
    try:
        yield process
    finally:
        process.kill()
        process.wait()
