# Creates the peering object, and an object for the operator's timer.
set -e
kubectl apply -f crd.yaml
kubectl wait --for condition=established crd/kopfpeerings.kopf.dev
kubectl apply --namespace "$POD_NAMESPACE" -f objects.yaml
