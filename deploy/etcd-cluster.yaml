# Three members under etcd-operator. See docs/mettled/kubernetes.md.
apiVersion: operator.etcd.io/v1alpha1
kind: EtcdCluster
metadata:
  name: mettle
spec:
  size: 3
  # The operator pulls `imageRegistry:version`, and reads the tag as an etcd version.
  imageRegistry: registry.example.com/mettle
  version: v3.7.0
  storageSpec:
    volumeSizeRequest: 8Gi
  etcdOptions:
    - --auto-compaction-retention=1h
