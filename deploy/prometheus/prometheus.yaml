# Scrapes the nine nodes of deploy/compose from the machine that runs them. For
# other deployments put in the addresses of the nodes' --ops-listen.
#
#   prometheus --config.file=deploy/prometheus/prometheus.yaml
global:
  scrape_interval: 10s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: roundtable
    # The token of the nodes' --metrics-token-file. "make compose-demo" copies it here.
    authorization:
      credentials_file: ../../.roundtable/roundtable-metrics-token
    static_configs:
      - targets: ["127.0.0.1:9101", "127.0.0.1:9102", "127.0.0.1:9103"]
        labels: {region: us-east-1}
      - targets: ["127.0.0.1:9201", "127.0.0.1:9202", "127.0.0.1:9203"]
        labels: {region: eu-west-1}
      - targets: ["127.0.0.1:9301", "127.0.0.1:9302", "127.0.0.1:9303"]
        labels: {region: ap-northeast-1}
