# Publishes the address of each pod for discovery. A pod must join before it can become ready.
apiVersion: v1
kind: Service
metadata:
  name: teller-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: teller
  ports:
    - name: epmd
      port: 4369
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: teller
spec:
  replicas: 2
  selector:
    matchLabels:
      app: teller
  template:
    metadata:
      labels:
        app: teller
    spec:
      containers:
        - name: teller
          # Your Phoenix release.
          image: teller
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: RELEASE_NODE
              value: teller@$(POD_IP)
            - name: RELEASE_DISTRIBUTION
              value: name
            - name: RELEASE_COOKIE
              valueFrom:
                secretKeyRef:
                  name: bank
                  key: cookie
            - name: DNS_CLUSTER_QUERY
              value: teller-nodes.default.svc.cluster.local
          # A service briefly keeps sending requests to a terminating pod. Requires Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep:
                seconds: 3
