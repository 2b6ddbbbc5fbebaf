# A nightly run in three pods. Set `image` to one built from docker/release, then:
#
#   kubectl apply -f nightly-kubernetes.yaml
#   kubectl -n highwater create configmap suite --from-file nightly.toml
#   kubectl -n highwater create secret generic webhook --from-file url      # optional
#
# The result of the night is that of the `merge` Job. The UTC date identifies the night, so both
# CronJobs must run on the same UTC day.
apiVersion: v1
kind: Namespace
metadata:
  name: highwater
  labels:
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: results
  namespace: highwater
spec:
  # The brokers keep their data here, so choose a storage class with a fast fsync.
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 50Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: shards
  namespace: highwater
spec:
  schedule: "0 1 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 900
  jobTemplate:
    spec:
      completionMode: Indexed
      # Keep both equal to SHARDS.
      completions: 3
      parallelism: 3
      activeDeadlineSeconds: 21600
      # A killed or evicted shard resumes from the volume. One that has a result is not repeated.
      backoffLimitPerIndex: 2
      podFailurePolicy:
        rules:
          - action: Ignore
            onPodConditions:
              - type: DisruptionTarget
          - action: FailIndex
            onExitCodes:
              operator: In
              values: [1, 2, 64, 65]
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          containers:
            - name: shard
              image: ghcr.io/OWNER/highwater:0.1.0
              workingDir: /suite
              command:
                - sh
                - -c
                - >-
                  exec highwater nightly nightly.toml --results /work/results --keep 2GiB
                  --shard "$((JOB_COMPLETION_INDEX + 1))/$SHARDS"
                  --seed "$(date -u +%Y%m%d)000000" --budget "$BUDGET"
              env:
                - { name: SHARDS, value: "3" }
                - { name: BUDGET, value: 5h }
              # Nodes run in namespaces, which only a privileged container can create.
              securityContext:
                privileged: true
              resources:
                limits: { cpu: "4", memory: 8Gi }
              volumeMounts:
                - { name: suite, mountPath: /suite }
                - { name: results, mountPath: /work/results }
                - { name: dev, mountPath: /dev }
          volumes:
            - name: suite
              configMap: { name: suite }
            - name: results
              persistentVolumeClaim: { claimName: results }
            # Disk faults create loop devices, which appear only in the host's /dev.
            - name: dev
              hostPath: { path: /dev }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: merge
  namespace: highwater
spec:
  # After the shards' activeDeadlineSeconds, so that a lost shard is reported as missing.
  schedule: "30 7 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          containers:
            - name: merge
              image: ghcr.io/OWNER/highwater:0.1.0
              command:
                - sh
                - -c
                - exec highwater nightly merge results --seed "$(date -u +%Y%m%d)000000"
              env:
                - name: HIGHWATER_NOTIFY_URL
                  valueFrom:
                    secretKeyRef: { name: webhook, key: url, optional: true }
              volumeMounts:
                - { name: results, mountPath: /work/results }
          volumes:
            - name: results
              persistentVolumeClaim: { claimName: results }
