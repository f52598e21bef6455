# Three members without an operator. See docs/mettled/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: mettle
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: mettle
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
---
apiVersion: v1
kind: Service
metadata:
  name: mettle-client
spec:
  selector:
    app.kubernetes.io/name: mettle
  ports:
    - name: client
      port: 2379
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mettle
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: mettle
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mettle
spec:
  serviceName: mettle
  replicas: 3
  # No member is ready without a quorum, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: mettle
  template:
    metadata:
      labels:
        app.kubernetes.io/name: mettle
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: mettle
      containers:
        - name: mettle
          image: registry.example.com/mettle:v3.7.0
          command: [/usr/local/bin/mettled]
          args:
            - --name=$(POD)
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://$(POD).$(DOMAIN):2379
            - --initial-advertise-peer-urls=http://$(POD).$(DOMAIN):2380
            - --initial-cluster=mettle-0=http://mettle-0.$(DOMAIN):2380,mettle-1=http://mettle-1.$(DOMAIN):2380,mettle-2=http://mettle-2.$(DOMAIN):2380
            - --auto-compaction-retention=1h
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: mettle.$(NAMESPACE).svc
            # Change this to `existing` once the cluster has formed.
            - name: ETCD_INITIAL_CLUSTER_STATE
              value: new
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            failureThreshold: 8
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 2
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
