# Long-running workers that use spare capacity; scale them at any time. Between two sweeps
# their containers end, and Kubernetes starts them again every five minutes.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: locksim-workers
spec:
  replicas: 20
  selector:
    matchLabels: {app: locksim-workers}
  template:
    metadata:
      labels: {app: locksim-workers}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: locksim
          image: registry.example.com/locksim
          # For probes: [sweep, worker, --name, nightly, --probe, --backend, redis, --subject, "exec:/mylock"]
          args: [sweep, worker, --name, nightly]
          envFrom:
            - secretRef: {name: lockproof-nats}
          volumeMounts:
            - {name: nats, mountPath: /etc/nats, readOnly: true}
          # It runs as many simulations at a time as its limit has CPUs.
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: nats
          secret: {secretName: lockproof-nats}
