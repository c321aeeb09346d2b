# With cert-manager, this creates and renews the Secret `beam-tls`.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: beam-tls
spec:
  secretName: beam-tls
  commonName: beam-cluster
  dnsNames: ["*.beam-cluster.default.svc.cluster.local"]
  # Every node both dials and accepts.
  usages: [digital signature, server auth, client auth]
  privateKey:
    algorithm: ECDSA
  # Replace this with your CA issuer. Use it for this cluster only, because nodes trust all its certificates.
  issuerRef:
    name: beam-ca
