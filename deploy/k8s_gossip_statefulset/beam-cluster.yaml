# Gives each pod a DNS name, such as app-a-0.beam-cluster.default.svc.cluster.local.
apiVersion: v1
kind: Service
metadata:
  name: beam-cluster
  labels:
    cluster: beam
spec:
  clusterIP: None
  # A node's name must resolve before its pod is ready, because both its peers and the node itself dial it earlier.
  publishNotReadyAddresses: true
  selector:
    cluster: beam
  # The article's service declares no ports, so it has no SRV records.
  ports:
    - name: epmd
      port: 4369
    - name: distribution
      port: 9000
