"""rq_workers.py ADDRESS...: every server knows the RQ workers of all servers."""
import sys

import redis
from rq import Queue, Worker

from common import same

servers = [redis.Redis.from_url("redis://" + address) for address in sys.argv[1:]]
workers = [Worker(["counted"], connection=server) for server in servers]
for worker in workers:
    worker.register_birth()
for server in servers:
    same("count", Worker.count(queue=Queue("counted", connection=server)), len(workers))
    clients = {client["name"]: client["addr"] for client in server.client_list()}
    same("addresses", {worker.name: worker.ip_address for worker in Worker.all(server)}, {w.name: clients.get(w.name) for w in workers})
