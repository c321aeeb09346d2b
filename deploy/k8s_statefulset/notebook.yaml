# Notebook server: run `kubectl port-forward service/notebook 8080`, then open http://localhost:8080/notebooks.
# Add any other host name to BEAMLINE_ALLOW_HOST. Notebooks can call every function that the nodes export.
# The article labels this pod `cluster: beam`, so the strategy lists it and keeps failing to connect to it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: notebook
spec:
  replicas: 1
  selector:
    matchLabels:
      component: notebook
  template:
    metadata:
      labels:
        component: notebook
    spec:
      automountServiceAccountToken: false
      containers:
        - name: notebook
          image: notebook
          imagePullPolicy: Never
          ports:
            - name: http
              containerPort: 8080
          env:
            # The default cookie. You can enter a different one for a node in the browser.
            - name: BEAMLINE_COOKIE
              valueFrom:
                secretKeyRef:
                  name: beam-cookie
                  key: cookie
            - name: BEAMLINE_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: notebook-password
                  key: password
          readinessProbe:
            httpGet:
              path: /public/health
              port: http
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          # Saved notebooks only last as long as the pod. Use a PersistentVolumeClaim to keep them.
          volumeMounts:
            - name: notebooks
              mountPath: /notebooks
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
      securityContext:
        fsGroup: 65532
      volumes:
        - name: notebooks
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: notebook
spec:
  # The article uses a LoadBalancer, which in a cloud publicly exposes a page that runs code on the nodes.
  type: ClusterIP
  selector:
    component: notebook
  ports:
    - name: http
      port: 8080
      targetPort: http
