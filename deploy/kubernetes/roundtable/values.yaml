# One Helm release runs one region. Required values: region and credentials.
#
# The chart generates a certificate for the nodes, a gossip key and a metrics token, unless you provide
# them. With "helm template" and Argo CD you must: see docs/operate/kubernetes.md.

# Region name, which clients use to sign requests. It cannot change once the volumes exist.
region: ""

# Number of nodes. At least three are needed to tolerate the loss of one.
# Lowering it is refused until the nodes that would go are drained: see docs/operate/kubernetes.md.
replicas: 3

# Set this to the new number of replicas to state that you have drained those nodes. Tools that apply
# "helm template", such as Argo CD, need it. So does "helm upgrade" if it cannot ask the region.
# Reset it before you add nodes.
drainedTo: 0

# A hook refuses drainedTo if the region reports that those nodes are not drained. Set this to false
# if the hook's pod cannot run to completion in your cluster.
verifyDrainedTo: true

# Create two kinds of cluster-wide objects: a ClusterRole, with its binding, that lets nodes read their
# zone, and a ValidatingAdmissionPolicy that refuses scaling down with tools other than Helm. If you may
# not create them, set this to false. Before Kubernetes 1.35, or on Nodes without a zone label, you then
# need failureDomain: host, or an administrator who lets the release's service account get Nodes.
clusterResources: true

# Build the image with "make image" and push it to a registry that the cluster can pull from.
# The defaults are the name that "make image" gives this release.
image:
  repository: roundtable
  tag: v1.1.0-nonroot
  pullPolicy: IfNotPresent
  # Image pull Secrets: [{name: registry}]
  pullSecrets: []

# Client authentication.
credentials:
  # Name of an existing Secret. Its "credentials" key holds either full-access keys in the format of
  # ~/.aws/credentials, or users with IAM policies (see docs/operate/access-control.md). The optional
  # "gossip-key" replaces the generated gossip key with one of 16, 24 or 32 bytes, and "gossip-secondary-key" holds
  # another during a rotation (see docs/operate/encryption.md). Nodes reload changed credentials within three minutes.
  secret: ""
  # Alternatively, full-access keys for a Secret that the chart creates:
  #   orders: {accessKeyId: ORDERS, secretAccessKey: something-long-and-random}
  profiles: {}
  # Gossip key for that Secret, instead of a generated one. It cannot change while the region runs.
  gossipKey: ""

# Whether other nodes and regions must prove that they belong, with mTLS and the gossip key.
#   required   They must.
#   open       Nodes use only the certificate and the key that you provide, if any. Without them,
#              whoever reaches the peer ports can read and change all data.
#   migrate-1  The steps from open to required without an outage. Let each rollout finish in all
#   migrate-2  linked regions before the next.
peerSecurity: required

# Name of an existing Secret whose "token" is the bearer token for /metrics, at least 16 characters.
# By default the chart generates the Secret NAME-metrics.
metricsTokenSecret: ""

# Names of kubernetes.io/tls Secrets, or Secrets with the same keys. Nodes reload them on change.
tls:
  # mTLS between nodes and regions, with the CA certificate in ca.crt. Use "roundtable cert", or issue a
  # server and client certificate for node.REGION.CLUSTER. CLUSTER is settings.cluster, "roundtable" by
  # default. If this is empty, the chart issues NAME-peer-tls from the CA in NAME-peer-ca, which it
  # generates if it is missing. Linked regions need the same CA.
  nodes: ""
  # Also allow plaintext connections between nodes, during a rolling migration to your own certificate.
  # It is refused with peerSecurity: required.
  mixed: false
  # HTTPS for the DynamoDB API, and for the operations port unless settings.ops-tls is false.
  clients: ""
  # With HTTPS on the operations port: a host name in that certificate, which Prometheus and Helm's hooks verify.
  # The default is NAME.NAMESPACE. Probes and commands run with "kubectl exec" then use https too.
  serverName: ""

# Peer addresses (nodes or a Service) of the other regions. Every region must list all others. For a
# release "us" in namespace "us" of the same cluster:
#   us-east-1: ["us-roundtable-regions.us:7000"]
remotes: {}

# The Service NAME-regions, which other regions connect to. For regions in other clusters, use type
# LoadBalancer with annotations that make it internal.
regionsService:
  # LoadBalancer and NodePort need mTLS, without tls.mixed.
  type: ClusterIP
  # Allow them without mTLS. Whoever reaches the port can then read and change all data.
  allowPlaintext: false
  annotations: {}

# Whether strong tables count for a pod's readiness: require, startup or ignore. With startup, a
# rolling update waits for them, but running pods stay in the service if the region is isolated.
strongReadiness: startup

# The Service NAME, which clients connect to.
service:
  type: ClusterIP
  port: 8000
  annotations: {}

# The global endpoint: a second port of the Service NAME, which serves the clients of all linked regions
# and follows their failovers. Terraform needs it for global tables. tls.clients and
# networkPolicy.clients apply to it too. See docs/regions/global-endpoint.md.
routing:
  # true or false. If null, it is on when there are "remotes", unless service.port is the same port.
  enabled: null
  port: 8001

# Other settings of "roundtable serve", by the names of its flags: {log-level: debug}
# Flags that the chart manages are refused: identity, addresses, credentials, peer security, key and certificate
# files, memory and shutdown timing. ops-tls needs tls.clients. The audit log is /data/audit.json, which is limited by
# audit-log-mb and not encrypted. audit-log may be "-" for the pod's log, none, /data/NAME.log or /data/NAME.jsonl.
# throttling is the mode of new tables: "off" (quote it), observe or enforce. metric-history: false
# turns off the metric history, which the CloudWatch API and auto scaling need.
# partition-bytes is the size at which a partition splits, such as 20GB, or 0 for never.
# load-splits: false turns off splits by load and by throttling.
# partitioned-indexes: true is recommended: the GSIs of tables with more than eight partitions get
# their own, and then lag as on AWS.
# pitr-interval: 1m makes point-in-time recovery on S3 cost a fifth of what the default of 10s does.
# scrub-every and compare-peers-every are the intervals of the data integrity checks, or 0 for never.
# takeover-after, such as 30s, lets this region take over the clients of a lost one. It needs three regions.
# account-id, in quotes, is the account in ARNs, such as that of your AWS account. It cannot change later.
# identity-store, a long random name, turns on the IAM API. Linked regions with the same name share their users.
settings: {}

# More environment variables: [{name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector:4318"}]
env: []

# The memory request is the node's memory budget. The page cache counts towards the limit, so set the
# limit to two or three times the request.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Each node's volume. Volumes survive an uninstall, and a release of the same name reuses them. To
# expand them, edit the PersistentVolumeClaims, not this value.
storage:
  size: 20Gi
  # StorageClass. Empty selects the cluster's default.
  className: ""
  # Name of an existing Secret whose "encryption-key" (from "openssl rand -hex 32") enables encryption
  # at rest. Nodes then refuse existing unencrypted volumes: see docs/operate/encryption.md.
  encryptionSecret: ""

# The failure domain over which a partition's peers are spread: "zone" (the label
# topology.kubernetes.io/zone of the pod's Node) or "host". Kubernetes 1.35 passes the label to pods.
# On earlier versions nodes read it from the API server.
failureDomain: zone

# Pod placement. By default, pods are spread evenly over hosts and, where possible, over zones.
topologySpreadConstraints:
  - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor}
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, nodeTaintsPolicy: Honor}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# The user that runs the nodes and owns their volumes.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Where backups, exports and imports go. Set url or claim. See docs/operate/object-store.md.
objectStore:
  # s3://bucket/prefix
  url: ""
  # An existing ReadWriteMany PersistentVolumeClaim, used as a folder.
  claim: ""
  region: ""
  # For servers other than AWS.
  endpoint: ""
  pathStyle: false
  # What exports and imports may use: bucket, bucket/prefix or "*".
  buckets: []
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed with a service account role.
  secret: ""
  # A Secret whose ca.crt verifies the endpoint.
  caSecret: ""

# Warehouses, functions, Kinesis and Kafka are configured in settings, for example
# {warehouse: [reports=postgres://roundtable@db/reports], warehouse-password-file: [reports=/etc/destinations/reports]}.
destinations:
  # A Secret with their passwords, headers and certificates. Each key becomes a file in /etc/destinations.
  secret: ""

serviceAccount:
  # For example eks.amazonaws.com/role-arn, to reach S3 without keys.
  annotations: {}

# Allowed sources, as NetworkPolicy "from" lists. For clients and operators, an empty list allows all.
networkPolicy:
  enabled: true
  # The DynamoDB API and the global endpoint. Requests are authenticated.
  clients: []
  # The peer port, in addition to this release's pods. If unset, allows the releases in this cluster
  # that "remotes" lists. If any remote has another kind of address, list the sources of all remotes:
  #   - ipBlock: {cidr: 10.2.0.0/16}
  regions: null
  # The operations port (metrics and status). The default allows all pods in the cluster.
  operators:
    - namespaceSelector: {}
  # NetworkPolicy egress rules. Empty leaves egress unrestricted. Otherwise DNS and this release's pods
  # are allowed, and the rules must cover the object store, its credential service, destinations and other regions.
  # Nodes read their zone from the API server. With clusterResources, Helm allows its current addresses.
  # List it too if they can change, or if you apply "helm template".
  egress: []

# Resources for the Prometheus Operator and Grafana's dashboard sidecar. Set the labels to match their
# selectors.
serviceMonitor:
  enabled: false
  interval: 15s
  # With HTTPS on the operations port: replaces the default, which trusts the certificate of tls.clients.
  # With the default, scrapes fail after a renewal until both Prometheus and the node have the new
  # Secret. To avoid that, set the CA and the server name here.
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
