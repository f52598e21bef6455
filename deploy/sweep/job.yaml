# Sweeps a system file with one pod for each shard. Requires Kubernetes 1.31 or later; see docs/ci.md.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: mettle-sweep-
spec:
  completionMode: Indexed
  completions: 4 # must equal SHARDS below
  parallelism: 4
  backoffLimitPerIndex: 0 # a failed shard is a test result, so do not retry it
  podFailurePolicy:
    rules:
      # An evicted or preempted pod is replaced, and resumes from its checkpoint.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
  ttlSecondsAfterFinished: 604800
  template:
    metadata:
      labels:
        app: mettle-sweep
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      nodeSelector:
        kubernetes.io/arch: amd64
      securityContext:
        seccompProfile:
          type: Unconfined # the runtimes' default profile forbids turning off address randomisation
      containers:
        - name: shard
          # All shards need the same programs, so use a digest, or a tag that never moves.
          image: registry.example.com/my-sweep:1
          command: [/opt/mettle/pod.sh]
          env:
            - name: SYSTEM_FILE
              value: system.toml
            - name: HOURS
              value: "1"
            - name: ARGUMENTS
              value: ""
            - name: SHARDS
              value: "4"
            - name: RESULTS
              value: /results
            # The seeds follow from this. Kubernetes also sets JOB_COMPLETION_INDEX.
            - name: JOB_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
          volumeMounts:
            - name: results
              mountPath: /results
          resources:
            limits:
              cpu: "4" # also the number of concurrent runs
              memory: 8Gi
              ephemeral-storage: 10Gi
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: mettle-sweep # must be ReadWriteMany
