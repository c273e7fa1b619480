# Workers that end with the sweep. Each index is a worker.
apiVersion: batch/v1
kind: Job
metadata:
  name: locksim-workers
spec:
  completionMode: Indexed
  completions: 20
  parallelism: 20
  # A worker that finds no sweep yet fails, and is retried after 10 s, 20 s, 40 s, ...
  backoffLimitPerIndex: 6
  podFailurePolicy:
    rules:
      # Drained and preempted nodes do not count as failures. Their work goes to another worker.
      - action: Ignore
        onPodConditions:
          - {type: DisruptionTarget, status: "True"}
  template:
    spec:
      restartPolicy: Never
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
