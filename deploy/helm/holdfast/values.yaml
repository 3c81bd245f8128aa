# docs/guides/kubernetes.md shows these values in use. The requests for CPU, memory and disk are starting points.

image:
  # Required, as in registry.example.org/holdfast. All pods use this image, and a tag may end in @sha256:….
  repository: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with the registry's credentials.
  pullSecrets: []

# Replaces the release's name in the names of all resources and Secrets, as a subchart may need. Never change it after the installation:
# the nodes would get new, empty volumes.
fullnameOverride: ""

# Leaves out the pods' user, group and fsGroup 10001. Only for a platform that assigns a user and an fsGroup itself, as OpenShift does:
# elsewhere the pods could not read their Secrets. Set it before you install, because a node must own its data directory.
omitUserId: false

serviceAccount:
  # Gives the pods a service account with the release's name, instead of the namespace's default one, as a cloud identity may need.
  # Every deployed app can use what you grant to it, so grant the bucket of the backups to `backup.serviceAccountName` instead.
  # No pod mounts the account's token.
  create: false
  annotations: {}

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

tls:
  # A cert-manager issuer that signs for this cluster only, as in { name: holdfast, kind: Issuer }.
  # Without one, create the Secrets with `holdfast cert kubernetes`. See README.md.
  issuerRef: {}

# The jobs of a restore run like the nodes, except for `env`.
nodes:
  # Required. The tags have no default, so that a new chart never upgrades nodes and runners at once.
  tag: ""
  # Run `holdfast node decommission` before you lower this.
  replicas: 3
  # Kubernetes does not let you change these two after the installation. The storage class must honour fsync.
  storageSize: 20Gi
  storageClassName: ""
  # There is no CPU limit, because a throttled node misses heartbeats.
  resources:
    requests: { cpu: "1", memory: 2Gi }
    limits: { memory: 2Gi }
  # Further settings of `holdfast start`, as in [{ name: HOLDFAST_LOG_LEVEL, value: debug }].
  env: []
  # `required` gives each node a machine of its own. `preferred` lets nodes share one, which suits only a trial.
  antiAffinity: required
  # Replaces the default, which prefers different zones, as in [{ topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule }].
  # The chart adds the selector. `maxSkew` defaults to 1, and `whenUnsatisfiable` to ScheduleAnyway.
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

# The console, the backups and the setup job also use this tag, nodeSelector, tolerations, priorityClassName, podLabels and podAnnotations.
runners:
  # Required. Upgrade the nodes first.
  tag: ""
  replicas: 2
  # The hosts of apps may reserve 75% of the memory limit.
  resources:
    requests: { cpu: "2", memory: 4Gi }
    limits: { memory: 4Gi }
  autoscaling:
    # Above 0, runners scale between `replicas` and this. That needs a custom metrics API, such as prometheus-adapter, which publishes
    # holdfast_runner_memory_wanted_bytes. Turn it on at a quiet time: Kubernetes stops all runners except one, until the autoscaler
    # starts them again.
    maxReplicas: 0
    # The memory that apps should want of each runner. Half of the limit leaves room for new hosts during a deploy.
    targetMemory: 2Gi
  # As for the nodes. The default prefers different machines and zones.
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

# The apps that may be deployed. Each gets the user app-NAME, and the Service RELEASE-app-NAME. Only `name` is required.
apps: []
# - name: shop
#   # What the app's user may do besides hosting the app. Removing a permission here does not revoke it.
#   permissions: ['read:["shop",*]', 'write:["shop",*]']
#   # ClusterIP (the default), NodePort, LoadBalancer or Ingress.
#   expose: Ingress
#   # The app's public name, which an Ingress requires.
#   host: shop.example.com
#   # The Secret with the certificate that the Ingress shows to visitors.
#   tlsSecret: shop-example-com
#   # For the Service, and for the Ingress.
#   serviceAnnotations: {}
#   ingressAnnotations: {}
#   # The labels of your own pods, if they host the app instead of the runners.
#   podSelector: {}

# The controller behind all apps with `expose: Ingress`.
ingress:
  className: ""
  # Required. The subnets from which the controller connects, usually that of all pods. Apps believe their X-Forwarded-For.
  trustedProxies: []
  # Required with the network policy, which keeps the pods of other namespaces from posing as the controller.
  controllerNamespace: ""
  # Turn this off only if the controller is not a pod, or uses its machine's network.
  networkPolicy: true

console:
  enabled: true

backup:
  # Turns on continuous backups, as in s3://backups/first. Each cluster needs its own location.
  location: ""
  # A Secret with the AWS variables, or a service account that may use the bucket. A restore uses them too.
  # For those pods, this account replaces that of `serviceAccount`.
  credentialsSecret: ""
  serviceAccountName: ""
  # When a full backup is taken, and for how long backups are kept.
  schedule: "0 3 * * *"
  retention: 7d
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 1Gi }

# With a location, the chart only fills the nodes' volumes from a backup. Remove these values to start the cluster.
restore:
  location: ""
  # A time or a version from `holdfast backup list`.
  at: ""
  # A name that no earlier restore has used.
  name: ""

# PodMonitors and Holdfast's alerts, for the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them, as in { release: kube-prometheus-stack }.
  labels: {}
