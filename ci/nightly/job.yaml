# A sharded nightly run: each pod sweeps the shard of the seeds that its completion index selects.
# Start it with `kubectl create -f ci/nightly/job.yaml`. Requires Kubernetes 1.29 or later.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: mettle-nightly-
spec:
  completionMode: Indexed
  completions: 8 # must equal JOB_COMPLETIONS below
  parallelism: 8
  backoffLimitPerIndex: 0 # a failed shard is a test result, so do not retry it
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
              apt-get update && apt-get install -y etcd-server etcd-client python3-pip
              git clone --depth 1 "$SOURCE" /mettle
              cd /mettle
              exec cargo ci nightly --hours 8
          env:
            # JOB_COMPLETION_INDEX is set by Kubernetes.
            - name: JOB_COMPLETIONS
              value: "8"
            - name: SOURCE
              value: https://git.example.com/mettle.git
          resources:
            requests:
              cpu: "4"
              memory: 8Gi
              ephemeral-storage: 20Gi
            limits:
              cpu: "4" # also the number of concurrent runs
              memory: 8Gi
              ephemeral-storage: 20Gi
