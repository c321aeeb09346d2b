# Adds TLS to compose.yaml. Each container gets its own certificate, and none gets the CA's key.
#
#   beamline certs new --out deploy/certs --install-dir /etc/dist --host={app-{a,b}{1,2,3},notebook}.docker
#   sudo chown 65532 deploy/certs/*/tls.key             lets the containers' user read the keys
#   docker compose -f deploy/compose.yaml -f deploy/compose.tls.yaml up

x-tls: &tls
  environment:
    # The health check and other `beamline` commands in the container read this too.
    ERL_AFLAGS: -proto_dist inet_tls -ssl_dist_optfile /etc/dist/ssl_dist.conf

services:
  app-a1:
    <<: *tls
    volumes: ["./certs/app-a1.docker:/etc/dist:ro"]
  app-a2:
    <<: *tls
    volumes: ["./certs/app-a2.docker:/etc/dist:ro"]
  app-a3:
    <<: *tls
    volumes: ["./certs/app-a3.docker:/etc/dist:ro"]
  app-b1:
    <<: *tls
    volumes: ["./certs/app-b1.docker:/etc/dist:ro"]
  app-b2:
    <<: *tls
    volumes: ["./certs/app-b2.docker:/etc/dist:ro"]
  app-b3:
    <<: *tls
    volumes: ["./certs/app-b3.docker:/etc/dist:ro"]
  notebook:
    <<: *tls
    volumes: ["./certs/notebook.docker:/etc/dist:ro"]
