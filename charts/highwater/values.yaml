# docs/containers.md#the-helm-chart has examples.

# test, watch, nightly or serve.
mode: test
# More arguments of that command, such as ["--time-limit", "10min"].
args: []
# A cron schedule in UTC. Without one, each install or upgrade runs once.
schedule: ""

# Required: an image built from the repository's Dockerfile.
image: ""
imagePullPolicy: IfNotPresent
# For a private image, such as [{name: registry}].
imagePullSecrets: []

# The cluster of `test` and `watch`, as HOST:PORT[,HOST:PORT...].
bootstrapServers: ""
# The label selector of its brokers and controllers. `watch` needs it only to collect their logs.
selector: ""
# Its namespace, by default that of the release.
namespace: ""
# A Secret with `client.properties` for TLS and SASL. All its keys become files in /etc/highwater.
clientSecret: ""

nightly:
  # The text of the suite, by default the built-in one: --set-file nightly.suite=nightly.toml
  suite: ""
  shards: 2
  # The time for each shard, in s, m or h.
  budget: 5h
  # When unfinished shards are stopped and the rest merged. By default twice the budget plus 1h.
  deadline: ""
  # The disk quota for failed runs: of each shard, and of the merged nights.
  keep: 2GiB
  # A Secret whose key `url` is the webhook for new findings.
  notifySecret: ""
  # Of each shard. The CPU limit determines the number of concurrent runs.
  resources:
    limits: { cpu: 4, memory: 8Gi }
    requests: { ephemeral-storage: 10Gi }

# Files in the working directory, by name: --set-file 'files.known\.toml=known.toml'
files: {}

results:
  # Without an existing claim, the chart creates RELEASE-results, which `helm uninstall` keeps.
  existingClaim: ""
  storageClass: ""
  size: 20Gi
  # By default ReadWriteMany for `nightly`, and otherwise ReadWriteOnce.
  accessMode: ""

# Of every pod but the shards.
resources:
  requests: { cpu: 250m, memory: 512Mi }
# Of `test`, `watch` and `serve`. The pods of `nightly` run as root.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# These are added to every pod.
env: []
volumes: []
volumeMounts: []
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
