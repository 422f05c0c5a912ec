# Required: the image that you have built and pushed, with its tag.
image: ""
imagePullSecrets: []

# Required: the name of a Secret with the cluster's secret in `secret`, and the access keys in `keys`.
# All its entries become files in /etc/slipring/secrets, so it can hold certificates too.
existingSecret: ""

# The number of pods. Run `cluster join` after raising it, and `cluster leave` before lowering it.
replicas: 3

# How many of the pods found the cluster: at least 3. It cannot change after the installation.
founders: 3

# The pods whose volume was restored from a snapshot, as in [db-2@2026-12-31]. Each restore needs a new
# label. A change restarts no pod: see docs/operate/snapshots.md#services-and-containers.
restored: []

# The sections and keys of node.toml, for all nodes. The chart sets the names, addresses and paths.
config:
  limits:
    # Kubernetes needs a few seconds to take a stopping pod out of its Service.
    stop_notice_ms: 5000
    stop_timeout_ms: 15000

storage:
  size: 20Gi
  # Empty means the default class.
  className: ""

# A node sizes its caches and admits requests by its memory limit.
resources:
  requests: {cpu: 1, memory: 2Gi}
  limits: {memory: 2Gi}

# Each pod needs a machine of its own. Turn this off only to try the chart on fewer machines.
onePodPerMachine: true
nodeSelector: {}
tolerations: []
podAnnotations: {}

# Spreads the pods evenly over the zones, and gives each node the zone of its machine. It needs
# Kubernetes 1.35. Set it at the installation: see docs/operate/installing.md#zones-on-kubernetes.
zoneAware: false
# As in a pod's spec. They replace the constraint that `zoneAware` adds.
topologySpreadConstraints: []

# These are added to each pod's `volumes`, and to its container's `volumeMounts`, `env` and `envFrom`.
extraVolumes: []
extraVolumeMounts: []
extraEnv: []
extraEnvFrom: []

# Listens on IPv6 as well as IPv4. Turn it on in an IPv6-only or dual-stack cluster.
ipv6: false
clusterDomain: cluster.local
