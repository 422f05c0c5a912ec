# `docker compose up` starts a cluster of three nodes. Their data is in volumes and survives `down`.
# If a port is in use, set SLIPRING_PORT_A, _B or _C, as in `SLIPRING_PORT_A=9000 docker compose up`.

x-node: &node
  image: ${SLIPRING_IMAGE:-slipring}
  restart: unless-stopped
  stop_grace_period: 20s

x-settings: &settings
  SLIPRING__CLUSTER__FOUNDERS: '["a:7400", "b:7400", "c:7400"]'
  # Taken from your shell, if it is set: see docs/operate/snapshots.md#services-and-containers.
  SLIPRING__CLUSTER__RESTORED:
  SLIPRING__BRIDGE__LISTEN: 0.0.0.0:7400
  SLIPRING__HTTP__LISTEN: 0.0.0.0:8000
  # Only these containers can reach the cluster port, and only this machine can reach HTTP. In any other
  # setup, use cluster.secret_file and http.access_keys_file instead.
  SLIPRING__CLUSTER__INSECURE: "true"

services:
  a:
    <<: *node
    # All three nodes use this image.
    build: .
    environment: {<<: *settings, SLIPRING__NODE__NAME: a, SLIPRING__BRIDGE__ADVERTISE: a:7400}
    ports: ["127.0.0.1:${SLIPRING_PORT_A:-8000}:8000"]
    volumes: [{type: volume, source: a, target: /data}]
  b:
    <<: *node
    environment: {<<: *settings, SLIPRING__NODE__NAME: b, SLIPRING__BRIDGE__ADVERTISE: b:7400}
    ports: ["127.0.0.1:${SLIPRING_PORT_B:-8001}:8000"]
    volumes: [{type: volume, source: b, target: /data}]
  c:
    <<: *node
    environment: {<<: *settings, SLIPRING__NODE__NAME: c, SLIPRING__BRIDGE__ADVERTISE: c:7400}
    ports: ["127.0.0.1:${SLIPRING_PORT_C:-8002}:8000"]
    volumes: [{type: volume, source: c, target: /data}]

# The mounts above use the long syntax, because `a:/data` looks like a Windows path.
volumes:
  a:
  b:
  c:
