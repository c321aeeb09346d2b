# Provides an A record for each pod, which the strategy uses to find the nodes.
apiVersion: v1
kind: Service
metadata:
  name: beam-cluster
  labels:
    cluster: beam
spec:
  clusterIP: None
  # Starting pods must find each other before they are ready, and terminating pods must finish their calls.
  publishNotReadyAddresses: true
  selector:
    cluster: beam
  # The article's service declares no ports, so it has no SRV records.
  ports:
    - name: epmd
      port: 4369
    - name: distribution
      port: 9000
