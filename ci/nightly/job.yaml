# A night on many machines: each pod takes the part of the seeds that its completion index names.
# `kubectl create -f ci/nightly/job.yaml`; Kubernetes 1.29 or later.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: mettle-nightly-
spec:
  completionMode: Indexed
  completions: 8 # JOB_COMPLETIONS below is the same number
  parallelism: 8
  backoffLimitPerIndex: 0 # a red part is an answer: nobody repeats it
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
              cpu: "4" # as many runs at a time
              memory: 8Gi
              ephemeral-storage: 20Gi
