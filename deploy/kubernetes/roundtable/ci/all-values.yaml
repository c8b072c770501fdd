# Everything that can be turned on, and text that YAML could take for something else.
region: us-east-1
replicas: 5
image: {repository: registry.example.com/roundtable, tag: "1.20", pullSecrets: [{name: registry}]}
credentials:
  profiles:
    orders: {accessKeyId: "0123", secretAccessKey: "a:#b"}
    parts: {accessKeyId: PARTS, secretAccessKey: "true"}
  gossipKey: "0123456789012345"
peerSecurity: open
metricsTokenSecret: metrics
tls: {nodes: nodes-tls, mixed: true, clients: clients-tls}
remotes:
  eu-west-1: ["10.2.0.11:7000", "10.2.0.12:7000"]
  ap-northeast-1: ["roundtable.tokyo.example.com:7000"]
drainedTo: 5
regionsService: {type: LoadBalancer, allowPlaintext: true, annotations: {example.com/internal: "true"}}
service: {type: LoadBalancer, port: 80, annotations: {example.com/internal: "true"}}
routing: {enabled: true, port: 81}
settings: {admission-control: false, cluster: shop, hold-version: true, log-format: json, log-level: debug, max-skew: 1s, partitions: 6, partition-bytes: 20GB, load-splits: false, pitr-interval: 1m, pprof: true, replace-after: 1h, idle-timeout: 10m, slow-request-threshold: 250ms, compare-every: 2h, scrub-every: 72h, compare-peers-every: 12h, ops-tls: true, audit-log: "-", metric-history: true, partitioned-indexes: true, throttling: observe}
env: [{name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4318"}]
resources:
  requests: {cpu: 2, memory: 8Gi}
  limits: {memory: 20Gi}
storage: {size: 1Ti, className: fast, encryptionSecret: disk-key}
objectStore: {url: "s3://backups/shop", endpoint: "http://127.0.0.1:8333", region: local, pathStyle: true, buckets: [exports, "*"]}
serviceAccount: {annotations: {example.com/role: backups}}
failureDomain: host
topologySpreadConstraints: []
nodeSelector: {disk: nvme}
tolerations: [{key: database, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: roundtable}}}
priorityClassName: system-cluster-critical
podAnnotations: {example.com/team: storage}
podLabels: {team: storage}
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {clients: "yes"}}}]
  regions: [{ipBlock: {cidr: 10.2.0.0/16}}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
alerts: {enabled: true, labels: {release: prometheus}}
dashboard: {enabled: true}
fullnameOverride: shop
