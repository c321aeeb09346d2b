# The gossip strategy, with stable node names that you can reach from your machine through `kubectl port-forward`.
# First create the Secrets `beam-cookie` and `notebook-password`, as docs/start/walkthrough.md shows.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app-a
spec:
  replicas: 3
  serviceName: beam-cluster
  # Start all pods at once. By default, each would wait for the previous one.
  podManagementPolicy: Parallel
  selector:
    # Select only this workload's pods. The shared label `cluster: beam` is for the service.
    matchLabels:
      component: app-a
  template:
    metadata:
      labels:
        component: app-a
        cluster: beam
      annotations:
        # Gossip needs multicast. It works on single-node minikube or kind, Weave, and Cilium with multicast enabled.
        # It does not work on Calico or on Azure and AWS networks; use k8s_statefulset there.
        # This annotation marks the issue as reviewed, so `beamline k8s check` does not report it.
        beamline/checked: K16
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
              value: gossip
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
              value: app-a@$(POD_NAME).beam-cluster.default.svc.cluster.local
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
