# A Prometheus that watches a cluster: a sample to start from. The metas and the replica servers serve /metrics on the port that
# clients use. Whoever wants the metrics of single replicas adds a job with metrics_path: /metrics/partitions; they are many.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# The label `cluster` keeps the alerts of several clusters apart. All servers of a cluster need the same value.
scrape_configs:
  - job_name: pegasus-meta
    static_configs:
      - targets: ["127.0.0.1:34601", "127.0.0.1:34602", "127.0.0.1:34603"]
        labels: {cluster: pegasus}
  - job_name: pegasus-replica
    static_configs:
      - targets: ["127.0.0.1:34801", "127.0.0.1:34802", "127.0.0.1:34803"]
        labels: {cluster: pegasus}
