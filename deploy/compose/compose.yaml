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
  # Creates a CA, a gossip key and a metrics token at the first start, and renews the certificates at every one.
  certificates:
    image: ${ROUNDTABLE_IMAGE:-roundtable:local}
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-certificates
    command: [cert, --secrets, --dir=/certs, --region=us-east-1, --region=eu-west-1, --region=ap-northeast-1]
    volumes: ["certificates:/certs"]
    network_mode: none

  us-east-1-a:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-a
    hostname: us-east-1-a
    command:
      - serve
      - --node-id=us-east-1-a
      - --region=us-east-1
      - --zone=us-east-1-zone-1
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.11:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.11:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.1.11:7001,${ROUNDTABLE_SUBNET:-172.30}.1.12:7001,${ROUNDTABLE_SUBNET:-172.30}.1.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/us-east-1.pem
      - --tls-key=/certs/us-east-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    environment:
      <<: *environment
      ROUNDTABLE_WAREHOUSE: ${NODE_WAREHOUSE:-}
      ROUNDTABLE_FUNCTION: ${NODE_FUNCTION:-}
      PGPASSWORD: ${WAREHOUSE_PASSWORD:-}
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8101:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9101:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8111:8001"]
    volumes: ["us-east-1-a:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      us-east-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.1.11"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.11"}

  us-east-1-b:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-b
    hostname: us-east-1-b
    command:
      - serve
      - --node-id=us-east-1-b
      - --region=us-east-1
      - --zone=us-east-1-zone-2
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.12:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.12:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.1.11:7001,${ROUNDTABLE_SUBNET:-172.30}.1.12:7001,${ROUNDTABLE_SUBNET:-172.30}.1.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/us-east-1.pem
      - --tls-key=/certs/us-east-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    environment:
      <<: *environment
      ROUNDTABLE_WAREHOUSE: ${NODE_WAREHOUSE:-}
      ROUNDTABLE_FUNCTION: ${NODE_FUNCTION:-}
      PGPASSWORD: ${WAREHOUSE_PASSWORD:-}
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8102:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9102:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8112:8001"]
    volumes: ["us-east-1-b:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      us-east-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.1.12"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.12"}

  us-east-1-c:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-c
    hostname: us-east-1-c
    command:
      - serve
      - --node-id=us-east-1-c
      - --region=us-east-1
      - --zone=us-east-1-zone-3
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.13:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.1.13:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.1.11:7001,${ROUNDTABLE_SUBNET:-172.30}.1.12:7001,${ROUNDTABLE_SUBNET:-172.30}.1.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/us-east-1.pem
      - --tls-key=/certs/us-east-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    environment:
      <<: *environment
      ROUNDTABLE_WAREHOUSE: ${NODE_WAREHOUSE:-}
      ROUNDTABLE_FUNCTION: ${NODE_FUNCTION:-}
      PGPASSWORD: ${WAREHOUSE_PASSWORD:-}
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8103:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9103:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8113:8001"]
    volumes: ["us-east-1-c:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      us-east-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.1.13"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.13"}

  eu-west-1-a:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-a
    hostname: eu-west-1-a
    command:
      - serve
      - --node-id=eu-west-1-a
      - --region=eu-west-1
      - --zone=eu-west-1-zone-1
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.11:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.11:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.2.11:7001,${ROUNDTABLE_SUBNET:-172.30}.2.12:7001,${ROUNDTABLE_SUBNET:-172.30}.2.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/eu-west-1.pem
      - --tls-key=/certs/eu-west-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8201:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9201:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8211:8001"]
    volumes: ["eu-west-1-a:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      eu-west-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.2.11"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.21"}

  eu-west-1-b:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-b
    hostname: eu-west-1-b
    command:
      - serve
      - --node-id=eu-west-1-b
      - --region=eu-west-1
      - --zone=eu-west-1-zone-2
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.12:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.12:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.2.11:7001,${ROUNDTABLE_SUBNET:-172.30}.2.12:7001,${ROUNDTABLE_SUBNET:-172.30}.2.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/eu-west-1.pem
      - --tls-key=/certs/eu-west-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8202:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9202:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8212:8001"]
    volumes: ["eu-west-1-b:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      eu-west-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.2.12"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.22"}

  eu-west-1-c:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-c
    hostname: eu-west-1-c
    command:
      - serve
      - --node-id=eu-west-1-c
      - --region=eu-west-1
      - --zone=eu-west-1-zone-3
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.13:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.2.13:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.2.11:7001,${ROUNDTABLE_SUBNET:-172.30}.2.12:7001,${ROUNDTABLE_SUBNET:-172.30}.2.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/eu-west-1.pem
      - --tls-key=/certs/eu-west-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.31:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.32:7000
      - --remotes=ap-northeast-1=${ROUNDTABLE_SUBNET:-172.30}.0.33:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8203:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9203:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8213:8001"]
    volumes: ["eu-west-1-c:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      eu-west-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.2.13"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.23"}

  ap-northeast-1-a:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-a
    hostname: ap-northeast-1-a
    command:
      - serve
      - --node-id=ap-northeast-1-a
      - --region=ap-northeast-1
      - --zone=ap-northeast-1-zone-1
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.11:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.11:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.3.11:7001,${ROUNDTABLE_SUBNET:-172.30}.3.12:7001,${ROUNDTABLE_SUBNET:-172.30}.3.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/ap-northeast-1.pem
      - --tls-key=/certs/ap-northeast-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8301:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9301:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8311:8001"]
    volumes: ["ap-northeast-1-a:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      ap-northeast-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.3.11"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.31"}

  ap-northeast-1-b:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-b
    hostname: ap-northeast-1-b
    command:
      - serve
      - --node-id=ap-northeast-1-b
      - --region=ap-northeast-1
      - --zone=ap-northeast-1-zone-2
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.12:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.12:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.3.11:7001,${ROUNDTABLE_SUBNET:-172.30}.3.12:7001,${ROUNDTABLE_SUBNET:-172.30}.3.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/ap-northeast-1.pem
      - --tls-key=/certs/ap-northeast-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8302:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9302:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8312:8001"]
    volumes: ["ap-northeast-1-b:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      ap-northeast-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.3.12"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.32"}

  ap-northeast-1-c:
    <<: *node
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-c
    hostname: ap-northeast-1-c
    command:
      - serve
      - --node-id=ap-northeast-1-c
      - --region=ap-northeast-1
      - --zone=ap-northeast-1-zone-3
      - --data-dir=/data
      - --credentials=/etc/roundtable/credentials
      - --peer-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.13:7000
      - --gossip-advertise=${ROUNDTABLE_SUBNET:-172.30}.3.13:7001
      - --seeds=${ROUNDTABLE_SUBNET:-172.30}.3.11:7001,${ROUNDTABLE_SUBNET:-172.30}.3.12:7001,${ROUNDTABLE_SUBNET:-172.30}.3.13:7001
      - --config=/certs/gossip.yaml
      - --metrics-token-file=/certs/metrics-token
      - --tls-ca=/certs/ca.pem
      - --tls-cert=/certs/ap-northeast-1.pem
      - --tls-key=/certs/ap-northeast-1-key.pem
      - --memory-mb=256
      - --routing-listen=:8001
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.11:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.12:7000
      - --remotes=us-east-1=${ROUNDTABLE_SUBNET:-172.30}.0.13:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.21:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.22:7000
      - --remotes=eu-west-1=${ROUNDTABLE_SUBNET:-172.30}.0.23:7000
    ports: ["127.0.0.1:${ROUNDTABLE_PORTS:-}8303:8000", "127.0.0.1:${ROUNDTABLE_PORTS:-}9303:8080", "127.0.0.1:${ROUNDTABLE_PORTS:-}8313:8001"]
    volumes: ["ap-northeast-1-c:/data", "objects:/objects", "certificates:/certs:ro", "./credentials:/etc/roundtable/credentials:ro"]
    networks:
      ap-northeast-1: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.3.13"}
      wan: {ipv4_address: "${ROUNDTABLE_SUBNET:-172.30}.0.33"}

  postgres:
    profiles: [destinations]
    image: postgres:17
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-postgres
    restart: unless-stopped
    environment:
      POSTGRES_USER: roundtable
      POSTGRES_PASSWORD: ${WAREHOUSE_PASSWORD:-}
      POSTGRES_DB: reports
    networks: [us-east-1]

  notify:
    profiles: [destinations]
    image: python:3.13-alpine
    container_name: ${ROUNDTABLE_PROJECT:-roundtable}-notify
    restart: unless-stopped
    command: [python3, -u, /notify.py]
    # As the first process of its container, Python ignores SIGTERM.
    stop_signal: SIGINT
    volumes: ["./notify.py:/notify.py:ro"]
    networks: [us-east-1]

networks:
  us-east-1: {name: "${ROUNDTABLE_PROJECT:-roundtable}-us-east-1", ipam: {config: [{subnet: "${ROUNDTABLE_SUBNET:-172.30}.1.0/24"}]}}
  eu-west-1: {name: "${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1", ipam: {config: [{subnet: "${ROUNDTABLE_SUBNET:-172.30}.2.0/24"}]}}
  ap-northeast-1: {name: "${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1", ipam: {config: [{subnet: "${ROUNDTABLE_SUBNET:-172.30}.3.0/24"}]}}
  wan: {name: "${ROUNDTABLE_PROJECT:-roundtable}-wan", ipam: {config: [{subnet: "${ROUNDTABLE_SUBNET:-172.30}.0.0/24"}]}}

volumes:
  objects: {name: "${ROUNDTABLE_PROJECT:-roundtable}-objects"}
  certificates: {name: "${ROUNDTABLE_PROJECT:-roundtable}-certificates"}
  us-east-1-a: {name: "${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-a"}
  us-east-1-b: {name: "${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-b"}
  us-east-1-c: {name: "${ROUNDTABLE_PROJECT:-roundtable}-us-east-1-c"}
  eu-west-1-a: {name: "${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-a"}
  eu-west-1-b: {name: "${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-b"}
  eu-west-1-c: {name: "${ROUNDTABLE_PROJECT:-roundtable}-eu-west-1-c"}
  ap-northeast-1-a: {name: "${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-a"}
  ap-northeast-1-b: {name: "${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-b"}
  ap-northeast-1-c: {name: "${ROUNDTABLE_PROJECT:-roundtable}-ap-northeast-1-c"}
