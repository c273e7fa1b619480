# Starts the sweep and waits for its result, which ends the log:
#
#   kubectl logs --follow job/locksim-sweep
#
# The other two files have the workers; one of them is enough. See docs/guides/sweeps.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: locksim-sweep
spec:
  # A lost pod is replaced and resumes the sweep. A violation is a result, and is not retried.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes:
          operator: In
          values: [1]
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
          # For probes: [sweep, start, --name, nightly, --probe, --backend, redis, --subject, "exec:/mylock"]
          args: [sweep, start, --name, nightly, --seeds, "1000000"]
          # LOCKPROOF_NATS_URL and the credentials.
          envFrom:
            - secretRef: {name: lockproof-nats}
          volumeMounts:
            - {name: nats, mountPath: /etc/nats, readOnly: true}
          # Results are merged in memory, which grows linearly with the seeds.
          env:
            - {name: GOMEMLIMIT, value: 5GiB}
          resources:
            requests: {cpu: "1", memory: 6Gi}
            limits: {memory: 6Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: nats
          secret: {secretName: lockproof-nats}
