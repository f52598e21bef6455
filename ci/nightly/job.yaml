# A sharded nightly run: each pod sweeps the shard of the seeds that its completion index selects.
# Start it with `kubectl create -f ci/nightly/job.yaml`. Requires Kubernetes 1.31 or later; see docs/contributing/nightly.md.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: mettle-nightly-
spec:
  completionMode: Indexed
  completions: 8 # must equal JOB_COMPLETIONS below
  parallelism: 8
  backoffLimitPerIndex: 0 # a failed shard is a test result, so do not retry it
  podFailurePolicy:
    rules:
      # An evicted or preempted pod is replaced, and its shard starts again.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
  ttlSecondsAfterFinished: 604800
  template:
    metadata:
      labels:
        app: mettle-nightly
    spec:
      restartPolicy: Never
      containers:
        - name: night
          image: rust:1.95
          command: [sh, -ec]
          args:
            - |
              apt-get update && apt-get install -y chromium etcd-server etcd-client redis-server python3-pip
              git clone "$SOURCE" /mettle
              cd /mettle
              git checkout --detach "$COMMIT"
              exec ci/nightly/pod.sh
          env:
            # JOB_COMPLETION_INDEX is set by Kubernetes.
            - name: JOB_COMPLETIONS
              value: "8"
            - name: SOURCE
              value: https://git.example.com/mettle.git
            # Pods start at different times, so a branch name or today's date could differ between shards.
            - name: COMMIT
              value: SET-TO-A-COMMIT-HASH
            - name: SEED_BASE
              value: SET-TO-THE-DATE
            - name: HOURS
              value: "8"
            - name: RESULTS
              value: /results
          volumeMounts:
            - name: results
              mountPath: /results
          resources:
            requests:
              cpu: "4"
              memory: 8Gi
              ephemeral-storage: 20Gi
            limits:
              cpu: "4" # also the number of concurrent runs
              memory: 8Gi
              ephemeral-storage: 20Gi
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: mettle-nightly # must be ReadWriteMany
