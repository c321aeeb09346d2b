# The DNS strategy: the headless service lists each pod's address, and all nodes share one base name.
# First create the Secrets `beam-cookie` and `notebook-password`, as docs/start/walkthrough.md shows.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app-a
spec:
  replicas: 3
  selector:
    # Select only this workload's pods. The shared label `cluster: beam` is for the service.
    matchLabels:
      component: app-a
  template:
    metadata:
      labels:
        component: app-a
        cluster: beam
    spec:
      # These pods do not use the Kubernetes API.
      automountServiceAccountToken: false
      # 2 s for preStop, then up to 5 s for running calls to finish.
      terminationGracePeriodSeconds: 10
      containers:
        - name: app-a
          image: app-a
          imagePullPolicy: Never
          command: [app_a]
          # Fix the distribution port. A port-forward or a network policy cannot target a random one.
          args:
            - --name
            - $(BEAMLINE_NODE)
            - --erl
            - -kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000
          ports:
            - name: http
              containerPort: 4001
            - name: epmd
              containerPort: 4369
            - name: distribution
              containerPort: 9000
          env:
            - name: LIBCLUSTER_STRATEGY
              value: kubernetes.dns
            - name: PORT
              value: "4001"
            - name: START_SERVER
              value: "true"
            - name: BEAMLINE_COOKIE
              valueFrom:
                secretKeyRef:
                  name: beam-cookie
                  key: cookie
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The node's name, which is also the default target of `beamline ping`.
            - name: BEAMLINE_NODE
              value: cluster-app@$(POD_IP)
          # A service briefly keeps sending requests to a terminating pod. Requires Kubernetes 1.30.
          lifecycle:
            preStop:
              sleep:
                seconds: 2
          # Readiness does not depend on peers. Otherwise the nodes would all wait for each other.
          readinessProbe:
            httpGet:
              path: /
              port: http
            periodSeconds: 2
          livenessProbe:
            exec:
              command: [beamline, ping]
            initialDelaySeconds: 5
            periodSeconds: 10
            timeoutSeconds: 5
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          resources:
            requests:
              cpu: 50m
              memory: 32Mi
            limits:
              memory: 128Mi
---
apiVersion: v1
kind: Service
metadata:
  name: app-a
spec:
  type: LoadBalancer
  selector:
    component: app-a
  ports:
    - name: http
      port: 4001
      targetPort: http
