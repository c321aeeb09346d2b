# Puts the Secret and the option file in one folder, for every workload. The kubelet updates it after a renewal.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: all
spec:
  template:
    spec:
      securityContext:
        fsGroup: 65532
      volumes:
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: beam-tls
              - configMap:
                  name: beam-tls-options
