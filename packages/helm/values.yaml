# See docs/guides/containers.md.

image:
  # Required: the repository to which you pushed the image. Caudal publishes none.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # For example: [{name: registry-login}]
  pullSecrets: []

# Required: an existing Secret whose entry cluster.key holds the output of `caudal security init`. The chart does not generate the
# key, because it would change whenever the templates are rendered again.
clusterKeySecret: ""

# The number of brokers: 1, or at least 3. Before you lower it, remove the last brokers with `caudal cluster remove`.
replicaCount: 3

# `helm upgrade` fails while a pod is not ready. To repair that pod, set this to the revision in the error message. That one revision
# is not checked, and restarts no pod: a pod gets its values when you delete it.
repairRevision: 0

# On Kubernetes 1.30 and later, a ValidatingAdmissionPolicy also rejects rollbacks and restarts while a pod is not ready. It is a
# cluster-wide object: set this to false if you have permissions only in a namespace.
rolloutGuard: true

# Broker settings, nested or with dots, as in config/broker.toml. For example:
#   log.format: json
#   topic: {retention.ms: 3d}
settings: {}

# The volume of each broker. Kubernetes does not allow changing these values after the installation.
persistence:
  size: 100Gi
  # Defaults to the cluster's default class. It must provide block storage or local disks, not NFS.
  storageClass: ""

# A broker runs one shard per core of its node, or of its CPU limit. Its buffers can grow to half of its node's memory, or of its
# memory limit. Requests have no effect on either, so set limits on a shared node. The settings `shards` and `memory_bytes` override both.
resources:
  requests:
    cpu: "1"
    memory: 2Gi

clusterDomain: cluster.local

# The Service NAME-client is one address for gRPC, HTTP, the SDK and the CLI. It leads only to pods that are ready.
clientService:
  # LoadBalancer or NodePort exposes it outside Kubernetes. Add its name or address to tlsHosts.
  type: ClusterIP
  annotations: {}

# Further names and addresses for the certificates that the brokers issue, such as a load balancer's.
# For example: [caudal.example.com, 203.0.113.7]
tlsHosts: []

# By default, brokers prefer different nodes and zones. A value here replaces that.
affinity: {}
# Sets each broker's node.rack to its zone, so that replicas are spread across zones and consumers can fetch from their own. It needs
# the pod label topology.kubernetes.io/zone, which Kubernetes 1.35 and later copy from the node. Without it, the broker does not start.
zoneAsRack: false
nodeSelector: {}
tolerations: []
podAnnotations: {}
# Further labels of the pods, such as {azure.workload.identity/use: "true"}. They are not part of any selector.
podLabels: {}

# By default, brokers run as user, group and fsGroup 10001, with the runtime's seccomp profile. A value here replaces all of that.
# On OpenShift, which assigns them itself, use: {runAsNonRoot: true, fsGroupChangePolicy: OnRootMismatch}
podSecurityContext: {}

# For files that settings refer to, such as tls.certificate.
extraVolumes: []
extraVolumeMounts: []

# Credentials for tiered storage: environment variables, such as [{secretRef: {name: bucket}}], or an existing service
# account with a workload identity. Do not put them in `settings`, which are visible in the pod's arguments.
# On GKE, a workload identity also needs the setting `remote.options: CAUDAL_INSTANCE_CREDENTIALS=true`. On AKS, it needs a label in podLabels.
envFrom: []
serviceAccountName: ""
