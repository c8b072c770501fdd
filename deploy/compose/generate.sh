#!/usr/bin/env bash
# Prints compose.yaml: three regions of three nodes. Nodes of a region share a
# network of their own; a network between regions, "wan", carries replication
# and nothing else, so that leaving it cuts a region off and harms nothing else.
#
#   deploy/compose/generate.sh > deploy/compose/compose.yaml
set -euo pipefail

regions=(us-east-1 eu-west-1 ap-northeast-1)
nodes=(a b c)

# What several deployments on one machine must not share.
project='${ROUNDTABLE_PROJECT:-roundtable}'
subnet='${ROUNDTABLE_SUBNET:-172.30}'
ports='${ROUNDTABLE_PORTS:-}'

# remotes of one region: the addresses of all others on the wan.
remotes() {
  for r in 0 1 2; do
    [ "${regions[r]}" = "$1" ] && continue
    for n in 0 1 2; do
      echo "      - --remotes=${regions[r]}=$subnet.0.$((10 * (r + 1) + n + 1)):7000"
    done
  done
}

# destination_settings of a region. They are empty without destinations.env.
destination_settings() {
  [ "$1" = "${regions[0]}" ] || return 0
  cat <<'SETTINGS'
    environment:
      <<: *environment
      ROUNDTABLE_WAREHOUSE: ${NODE_WAREHOUSE:-}
      ROUNDTABLE_FUNCTION: ${NODE_FUNCTION:-}
      PGPASSWORD: ${WAREHOUSE_PASSWORD:-}
SETTINGS
}

cat <<'HEAD'
# Three regions of three nodes each. Written by generate.sh.
#
#   docker build -t roundtable:local -f deploy/compose/Dockerfile .
#   docker compose -p roundtable -f deploy/compose/compose.yaml up --wait
#   deploy/compose/region.sh cut eu-west-1
#   deploy/compose/region.sh heal eu-west-1
#
# DynamoDB endpoints: us-east-1 on 127.0.0.1:8101 to 8103, eu-west-1 on 8201 to
# 8203, ap-northeast-1 on 8301 to 8303. Operations are on 9101 and so on. The
# keys are in the file credentials. The global endpoint, which serves the clients
# of all regions, is on 8111 to 8113, 8211 to 8213 and 8311 to 8313.
#
# ROUNDTABLE_PROJECT, ROUNDTABLE_SUBNET and ROUNDTABLE_PORTS make room for a
# second deployment: another name, other networks, a digit before every port.
#
# The profile "destinations" adds PostgreSQL and a function to us-east-1. Use it
# with --env-file destinations.env, as in docs/start/orders-tutorial.md.

x-node: &node
  image: ${ROUNDTABLE_IMAGE:-roundtable:local}
  restart: unless-stopped
  # Without this condition, "up --wait" takes the end of that service for a failure.
  depends_on:
    certificates: {condition: service_completed_successfully}
  # Backups go to a volume that all nodes share. For S3, see docs/operate/object-store.md.
  environment: &environment
    ROUNDTABLE_OBJECT_STORE: ${ROUNDTABLE_OBJECT_STORE:-file:///objects}
    ROUNDTABLE_OBJECT_STORE_BUCKETS: ${ROUNDTABLE_OBJECT_STORE_BUCKETS:-exports,imports}
    ROUNDTABLE_OBJECT_STORE_ENDPOINT:
    ROUNDTABLE_OBJECT_STORE_REGION:
    ROUNDTABLE_OBJECT_STORE_PATH_STYLE:
    AWS_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID:-}
    AWS_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY:-}
    # The throttling mode of new tables: off, observe or enforce.
    ROUNDTABLE_THROTTLING: ${ROUNDTABLE_THROTTLING:-off}
    # The GSIs of tables with more than eight partitions get their own, and lag as on AWS.
    ROUNDTABLE_PARTITIONED_INDEXES: ${ROUNDTABLE_PARTITIONED_INDEXES:-true}
    ROUNDTABLE_METRIC_HISTORY: ${ROUNDTABLE_METRIC_HISTORY:-true}
    # If it is set, it replaces the generated key.
    ROUNDTABLE_GOSSIP_KEY:
    # The demo's access key is published, and its file is mounted with the mode that Git gave it.
    ROUNDTABLE_INSECURE_EXAMPLE_SECRETS: "true"
    ROUNDTABLE_INSECURE_SECRET_FILES: "true"
    ROUNDTABLE_CONSOLE_URL: us-east-1=http://127.0.0.1:${ROUNDTABLE_PORTS:-}9101,eu-west-1=http://127.0.0.1:${ROUNDTABLE_PORTS:-}9201,ap-northeast-1=http://127.0.0.1:${ROUNDTABLE_PORTS:-}9301
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "/roundtable", "health", "--endpoint", "http://127.0.0.1:8080"]
    interval: 10s
    timeout: 5s
    retries: 3
    start_period: 30s

services:
HEAD
cat <<CERTIFICATES
  # Creates a CA, a gossip key and a metrics token at the first start, and renews the certificates at every one.
  certificates:
    image: \${ROUNDTABLE_IMAGE:-roundtable:local}
    container_name: $project-certificates
    command: [cert, --secrets, --dir=/certs$(printf ', --region=%s' "${regions[@]}")]
    volumes: ["certificates:/certs"]
    network_mode: none

CERTIFICATES
for r in 0 1 2; do
  for n in 0 1 2; do
    region=${regions[r]} node=${nodes[n]} net="$subnet.$((r + 1))"
    cat <<NODE
  $region-$node:
    <<: *node
    container_name: $project-$region-$node
    hostname: $region-$node
    command:
      - serve
      - --node-id=$region-$node
      - --region=$region
      - --zone=$region-zone-$((n + 1))
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=$net.1$((n + 1)):7000
      - --gossip-advertise=$net.1$((n + 1)):7001
      - --seeds=$net.11:7001,$net.12:7001,$net.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/$region.pem
      - --tls-key=/certs/$region-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
$(remotes "$region"; destination_settings "$region")
    ports: ["127.0.0.1:${ports}8$((r + 1))0$((n + 1)):8000", "127.0.0.1:${ports}9$((r + 1))0$((n + 1)):8080", "127.0.0.1:${ports}8$((r + 1))1$((n + 1)):8001"]
    volumes: ["$region-$node:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      $region: {ipv4_address: "$net.1$((n + 1))"}
      wan: {ipv4_address: "$subnet.0.$((10 * (r + 1) + n + 1))"}

NODE
  done
done
cat <<DESTINATIONS
  postgres:
    profiles: [destinations]
    image: postgres:17
    container_name: $project-postgres
    restart: unless-stopped
    environment:
      POSTGRES_USER: roundtable
      POSTGRES_PASSWORD: \${WAREHOUSE_PASSWORD:-}
      POSTGRES_DB: reports
    networks: [${regions[0]}]

  notify:
    profiles: [destinations]
    image: python:3.13-alpine
    container_name: $project-notify
    restart: unless-stopped
    command: [python3, -u, /notify.py]
    # As the first process of its container, Python ignores SIGTERM.
    stop_signal: SIGINT
    volumes: ["./notify.py:/notify.py:ro"]
    networks: [${regions[0]}]

DESTINATIONS
echo "networks:"
for r in 0 1 2; do
  echo "  ${regions[r]}: {name: \"$project-${regions[r]}\", ipam: {config: [{subnet: \"$subnet.$((r + 1)).0/24\"}]}}"
done
echo "  wan: {name: \"$project-wan\", ipam: {config: [{subnet: \"$subnet.0.0/24\"}]}}"
echo
echo "volumes:"
echo "  objects: {name: \"$project-objects\"}"
echo "  certificates: {name: \"$project-certificates\"}"
for r in 0 1 2; do for n in 0 1 2; do
  echo "  ${regions[r]}-${nodes[n]}: {name: \"$project-${regions[r]}-${nodes[n]}\"}"
done; done
