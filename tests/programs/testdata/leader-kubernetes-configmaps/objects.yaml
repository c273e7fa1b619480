apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: route-publisher
spec: {}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: routes
data:
  term: "0"
  serial: "0"
