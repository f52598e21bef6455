#!/usr/bin/env bash
# Applies the manifests to a kube-apiserver that stores its data in mettled. No pod is started.
#
# usage: deploy/validate.sh METTLED CRD
#   METTLED  the server binary
#   CRD      etcd-operator's config/crd/bases/operator.etcd.io_etcdclusters.yaml
#
# Needs kube-apiserver, kubectl and openssl on PATH, and the ports 42379, 42380 and 46443 on 127.0.0.1.
set -euo pipefail
if [[ $# -ne 2 ]]; then
  sed -n '4,6s/^# //p' "$0" >&2
  exit 2
fi
for tool in "$1" kube-apiserver kubectl openssl; do
  command -v "$tool" >/dev/null || { echo "$tool is not installed" >&2; exit 2; }
done
deploy=$(dirname "$0")
work=$(mktemp -d)
trap 'kill -KILL $(jobs -p) 2>/dev/null; wait 2>/dev/null; rm -rf "$work"' EXIT

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
openssl genrsa -out "$work/accounts.key" 2048 2>/dev/null
"$1" --data-dir "$work/data" --listen-client-urls http://127.0.0.1:42379 --listen-peer-urls http://127.0.0.1:42380 \
  --initial-advertise-peer-urls http://127.0.0.1:42380 2>"$work/mettled.log" &
kube-apiserver --etcd-servers http://127.0.0.1:42379 --bind-address 127.0.0.1 --secure-port 46443 \
  --advertise-address 192.0.2.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.0.0.0/24 \
  --cert-dir "$work/certs" --token-auth-file "$work/tokens.csv" --service-account-issuer https://issuer.example \
  --service-account-key-file "$work/accounts.key" --service-account-signing-key-file "$work/accounts.key" \
  2>"$work/apiserver.log" &

kube() {
  kubectl --kubeconfig /dev/null --cache-dir "$work/cache" --server https://127.0.0.1:46443 \
    --certificate-authority "$work/certs/apiserver.crt" --token "$token" "$@"
}
until kube get --raw /readyz >/dev/null 2>&1; do
  if ((SECONDS > 120 || $(jobs -rp | wc -l) < 2)); then
    tail "$work"/*.log >&2
    exit 1
  fi
  sleep 1
done
kube apply --server-side -f "$2"
kube wait --for condition=Established crd/etcdclusters.operator.etcd.io
kube apply --server-side --validate=strict -f "$deploy/etcd-cluster.yaml" -f "$deploy/statefulset.yaml"
kube get etcdcluster,statefulset,service,poddisruptionbudget
