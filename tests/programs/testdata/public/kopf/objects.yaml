apiVersion: kopf.dev/v1
kind: KopfPeering
metadata:
  name: example
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: widget
  labels: {app: example}
