# Three meta servers and three replica servers on one machine, to try out replication and failover:
#
#   docker build -f conf/Containerfile -t pegasus .
#   docker compose -f conf/compose.yaml up
#
# It needs Compose 2.23.1 or newer. Redis clients connect to 127.0.0.1, ports 6381 to 6383, and native
# clients to 127.0.0.1:34601. All servers share the network of the service "pegasus", so that
# 127.0.0.1 is their address both for each other and, through the published ports, for the host.
# Other services reach Redis at pegasus:6381; for native clients give them the same network_mode.
name: pegasus

x-server: &server
  image: ${PEGASUS_IMAGE:-pegasus}
  network_mode: service:pegasus
  stop_grace_period: 1m
x-meta: &meta
  <<: *server
  command: [pegasus-meta, --config, /etc/pegasus/meta.toml]
  configs: [{source: meta, target: /etc/pegasus/meta.toml}]
x-replica: &replica
  <<: *server
  command: [pegasus-replica, --config, /etc/pegasus/replica.toml]
  configs: [{source: replica, target: /etc/pegasus/replica.toml}]
  healthcheck:
    # The image has no HTTP client.
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/3480$$NODE && printf 'GET /ready HTTP/1.0\r\n\r\n' >&3 && head -1 <&3 | grep ' 200 '
    interval: 2s
    timeout: 5s
    start_period: 1m

services:
  # Holds the network, so that any server can be stopped.
  pegasus:
    image: ${PEGASUS_IMAGE:-pegasus}
    command: [sleep, infinity]
    init: true
    ports:
      - 127.0.0.1:6381-6383:6381-6383
      - 127.0.0.1:34601-34603:34601-34603
      - 127.0.0.1:34801-34803:34801-34803
  meta1: {<<: *meta, environment: [NODE=1], volumes: ["meta1:/var/lib/pegasus"]}
  meta2: {<<: *meta, environment: [NODE=2], volumes: ["meta2:/var/lib/pegasus"]}
  meta3: {<<: *meta, environment: [NODE=3], volumes: ["meta3:/var/lib/pegasus"]}
  replica1: {<<: *replica, environment: [NODE=1], volumes: ["replica1:/var/lib/pegasus"]}
  replica2: {<<: *replica, environment: [NODE=2], volumes: ["replica2:/var/lib/pegasus"]}
  replica3: {<<: *replica, environment: [NODE=3], volumes: ["replica3:/var/lib/pegasus"]}
  # Creates the tables of `pegasus-onebox dev` once the servers are ready, and leaves existing ones alone.
  tables:
    <<: *server
    depends_on:
      replica1: {condition: service_healthy}
      replica2: {condition: service_healthy}
      replica3: {condition: service_healthy}
    restart: on-failure
    command:
      - sh
      - -c
      - |
        set -e
        create() { pegasus-shell app $$1 >/dev/null 2>&1 || pegasus-shell create "$$@" -r 3; }
        create db0 -p 16 -e redis.layout=spread
        create temp -p 8
        for n in $$(seq 15); do create db$$n -e redis.layout=spread,redis.numbered=true; done

volumes: {meta1: {}, meta2: {}, meta3: {}, replica1: {}, replica2: {}, replica3: {}}

# Compose turns $$ into $, and the servers fill in ${NODE}.
configs:
  meta:
    content: |
      cluster_name = "onebox"

      [node]
      listen = "0.0.0.0:3460$${NODE}"
      advertise = "127.0.0.1:3460$${NODE}"
      data_dir = "/var/lib/pegasus/data"

      [[peers]]
      address = "127.0.0.1:34601"
      raft = "127.0.0.1:34611"

      [[peers]]
      address = "127.0.0.1:34602"
      raft = "127.0.0.1:34612"

      [[peers]]
      address = "127.0.0.1:34603"
      raft = "127.0.0.1:34613"
  replica:
    content: |
      cluster_name = "onebox"
      metas = ["127.0.0.1:34601", "127.0.0.1:34602", "127.0.0.1:34603"]

      [node]
      listen = "0.0.0.0:3480$${NODE}"
      advertise = "127.0.0.1:3480$${NODE}"
      data_dirs = ["/var/lib/pegasus/data"]
      shards = 1

      [store]
      block_cache = "128MiB"
      row_cache = "32MiB"
      write_buffer_total = "128MiB"

      [redis]
      listen = "0.0.0.0:638$${NODE}"
      # Without "temp", database 1 is the table db1, as in `pegasus-onebox dev`.
      tables = ["db0", "temp"]
      flush = "yes"
