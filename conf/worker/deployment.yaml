# Workers that serve one run after another. Set `image` and RUNNER_ADDRESS, and see docs/how-to/joining-workers.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: flotilla
spec:
  replicas: 8
  selector:
    matchLabels: { app: flotilla }
  template:
    metadata:
      labels: { app: flotilla }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: worker
          # Built from the Containerfile in this directory.
          image: localhost/flotilla-worker:0.1.0
          # A worker exits after each run, and Kubernetes would wait longer and longer to restart it. As process 1, the
          # shell ignores SIGTERM unless it has a trap, which only runs while it is in `wait`.
          command:
            - private-sh
            - -c
            - |
              trap 'kill $!; wait; exit 0' TERM INT
              while :; do
                runner worker --join "$RUNNER_ADDRESS" --jobs 4 &
                wait
                sleep 1 &
                wait
              done
          env:
            # Where `runner --listen` can be reached.
            - name: RUNNER_ADDRESS
              value: ci-main.example.org:7000
            - name: FLOTILLA_JOIN_SECRET
              valueFrom:
                secretKeyRef: { name: flotilla, key: secret }
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          volumeMounts:
            - { name: store, mountPath: /store }
            - { name: tmp, mountPath: /tmp }
          resources:
            requests: { cpu: 4, memory: 8Gi }
      volumes:
        - { name: store, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
