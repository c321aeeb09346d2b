# Mount the whole folder: a file that is mounted with `subPath` is never updated.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app-a
spec:
  template:
    spec:
      containers:
        - name: app-a
          env:
            - name: ERL_AFLAGS
              value: -proto_dist inet_tls -ssl_dist_optfile /etc/dist/ssl_dist.conf
          volumeMounts:
            - name: tls
              mountPath: /etc/dist
              readOnly: true
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app-b
spec:
  template:
    spec:
      containers:
        - name: app-b
          env:
            - name: ERL_AFLAGS
              value: -proto_dist inet_tls -ssl_dist_optfile /etc/dist/ssl_dist.conf
          volumeMounts:
            - name: tls
              mountPath: /etc/dist
              readOnly: true
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: notebook
spec:
  template:
    spec:
      containers:
        - name: notebook
          env:
            - name: ERL_AFLAGS
              value: -proto_dist inet_tls -ssl_dist_optfile /etc/dist/ssl_dist.conf
          volumeMounts:
            - name: tls
              mountPath: /etc/dist
              readOnly: true
