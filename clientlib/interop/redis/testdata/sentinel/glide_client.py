"""valkey-glide in cluster mode: glide_client.py HOST:PORT... See mappedports_test.go."""

import sys
import time

from glide_sync import GlideClusterClient, GlideClusterClientConfiguration, GlideError, NodeAddress, SlotKeyRoute, SlotType

addresses = [NodeAddress(host, int(port)) for host, port in (a.split(":") for a in sys.argv[1:])]
client = None
while True:
    try:
        client = client or GlideClusterClient.create(GlideClusterClientConfiguration(addresses, request_timeout=12000))
        written = client.incr("glide")
        assert int(client.get("glide")) >= written
        info = client.custom_command(["client", "info"], SlotKeyRoute(SlotType.PRIMARY, "glide")).decode()
        print("glide", info.split("laddr=")[1].split()[0].split(":")[1], flush=True)
    except GlideError as error:
        print("glide failed:", repr(error), flush=True)
    time.sleep(0.05)
