# A release is one region. What has no default here has to be given: region, image.tag and
# credentials.

# The region's name, which clients sign with. It stays with the volumes.
region: ""

# How many nodes the region has: three, so that it can lose one, or more.
replicas: 3

# "make image" builds the image; push it to a registry that the cluster reaches.
image:
  repository: roundtable
  tag: ""
  pullPolicy: IfNotPresent
  # Secrets for the registry: [{name: registry}]
  pullSecrets: []

# Who may call.
credentials:
  # A Secret of yours. Its key "credentials" is a file in the form of ~/.aws/credentials, whose keys
  # may do everything, or of users with policies, as deploy/README.md describes it. "gossip-key", if
  # there is one, is 16, 24 or 32 bytes that encrypt the gossip between nodes. Nodes notice within
  # three minutes when the credentials change.
  secret: ""
  # Or access keys that may do everything, for a Secret that the chart makes:
  #   orders: {accessKeyId: ORDERS, secretAccessKey: something-long-and-random}
  profiles: {}
  # And the gossip key for it. Nodes with another key do not hear each other, so choose it first.
  gossipKey: ""

# Names of Secrets of the type kubernetes.io/tls, or with the same keys. Nodes notice when they change.
tls:
  # For connections between nodes and between regions, with the authority's certificate in ca.crt:
  # what "roundtable cert" makes, or a certificate for the host node.REGION.CLUSTER, for servers and
  # clients. CLUSTER is "roundtable" unless the settings say otherwise.
  nodes: ""
  # Nodes without certificates are let in, too: while a region that runs gets them.
  mixed: false
  # For clients, who then connect by https.
  clients: ""
  # With settings.ops-tls: a host name in that certificate, which Prometheus and "helm test" verify.
  # The default is NAME.NAMESPACE.
  serverName: ""

# Other regions, each with addresses of its nodes or of a service before them. Each region has
# to name the others. A release "us" in the namespace "us" of the same cluster:
#   us-east-1: ["us-roundtable-regions.us:7000"]
remotes: {}

# How other regions reach this one: the service NAME-regions. From other clusters that takes the
# type LoadBalancer, and annotations that keep it inside your network.
regionsService:
  type: ClusterIP
  annotations: {}

# Whether strong tables count for a pod's readiness: require, startup or ignore. With startup, a
# rolling update waits for them, but running pods stay in the service if the region is isolated.
strongReadiness: startup

# How clients reach the region: the service NAME.
service:
  type: ClusterIP
  port: 8000
  annotations: {}

# Other settings of "roundtable serve", by the names of its flags: {log-level: debug}
# Flags that the chart manages are refused. ops-tls needs tls.clients. audit-log is "-" for the
# pod's log, or a file such as /data/audit.log, which is neither rotated nor encrypted.
settings: {}

# More environment variables: [{name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4318"}]
env: []

# A node plans with the memory that it requests. Files that the system caches for it count
# towards the limit, which should be two to three times as much.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Each node's volume. Volumes stay when the release goes, and a release of the same name takes
# them up again. To enlarge them, change the claims, not this.
storage:
  size: 20Gi
  # The cluster's default class, if empty.
  className: ""
  # A Secret of yours, whose key "encryption-key" encrypts the volumes: what "openssl rand -hex 32"
  # prints. Nodes refuse volumes that were not encrypted from the beginning: see deploy/README.md.
  encryptionSecret: ""

# What fails together: "zone" goes by the label topology.kubernetes.io/zone, which pods know
# from Kubernetes 1.35 on; "host" by the machine. A partition's peers are spread over these.
failureDomain: zone

# Where pods go. One machine has no two nodes as long as there are others, and zones are filled
# evenly as far as possible.
topologySpreadConstraints:
  - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor}
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, nodeTaintsPolicy: Honor}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# The account that nodes run under, and that their volumes belong to.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Who may connect, as lists of NetworkPolicy's "from". For clients and operators, an empty list is everybody.
networkPolicy:
  enabled: true
  # To the API. Requests are authenticated.
  clients: []
  # To the peer port, besides this release's pods. If unset, the releases in this cluster that
  # "remotes" names. If any remote has another kind of address, list the sources of all of them:
  #   - ipBlock: {cidr: 10.2.0.0/16}
  regions: null
  # To metrics and status: all pods of the cluster.
  operators:
    - namespaceSelector: {}

# For the Prometheus operator, and for Grafana's sidecar that looks for dashboards. Labels are
# what yours select by.
serviceMonitor:
  enabled: false
  interval: 15s
  # With settings.ops-tls: replaces the default, which trusts the certificate of tls.clients.
  tlsConfig: {}
  labels: {}
alerts:
  enabled: false
  labels: {}
dashboard:
  enabled: false
  labels: {grafana_dashboard: "1"}

nameOverride: ""
fullnameOverride: ""
