# Three secured brokers on one Docker host. See docs/guides/containers.md.
#
#   export CAUDAL_CLUSTER_KEY=$(cat cluster.key)
#   docker compose -f packages/compose.yaml up --wait
name: caudal

x-broker: &broker
  image: ${CAUDAL_IMAGE:-caudal}
  # Caudal publishes no image, so one with this name in a public registry would be somebody else's.
  pull_policy: never
  environment:
    CAUDAL_CLUSTER_KEY: ${CAUDAL_CLUSTER_KEY:?set it to the contents of cluster.key, which "caudal security init" creates}
    # For the health check and for `docker compose exec`.
    CAUDAL_BROKERS: caudal-1:7181,caudal-2:7281,caudal-3:7381
  healthcheck:
    test: [CMD, /usr/bin/caudal, cluster, health]
    interval: 10s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  # For commands of `docker compose exec`, such as a CSV load from a pipe.
  tmpfs: [/tmp]
  cap_drop: [ALL]

# Each broker has two Kafka listeners: port 9092 for other containers, and a published one for the Docker host. gRPC has a single
# advertised address, so its port is the same inside and outside.
services:
  caudal-1:
    <<: *broker
    command:
      - --data-dir=/var/lib/caudal/data
      - --seeds=caudal-1,caudal-2,caudal-3
      - --set=security.require=true
      - --set=node.host=caudal-1
      - --set=peer.listen=[::]:7172
      - --set=grpc.listen=[::]:7181
      - --set=kafka.listen=[::]:9092,[::]:7184
      - --set=kafka.advertise=caudal-1:9092,127.0.0.1:7184
    ports: ["127.0.0.1:7181:7181", "127.0.0.1:7183:7173", "127.0.0.1:7184:7184", "127.0.0.1:7185:7174"]
    volumes: ["data-1:/var/lib/caudal"]

  caudal-2:
    <<: *broker
    command:
      - --data-dir=/var/lib/caudal/data
      - --seeds=caudal-1,caudal-2,caudal-3
      - --set=security.require=true
      - --set=node.host=caudal-2
      - --set=peer.listen=[::]:7172
      - --set=grpc.listen=[::]:7281
      - --set=kafka.listen=[::]:9092,[::]:7284
      - --set=kafka.advertise=caudal-2:9092,127.0.0.1:7284
    ports: ["127.0.0.1:7281:7281", "127.0.0.1:7283:7173", "127.0.0.1:7284:7284", "127.0.0.1:7285:7174"]
    volumes: ["data-2:/var/lib/caudal"]

  caudal-3:
    <<: *broker
    command:
      - --data-dir=/var/lib/caudal/data
      - --seeds=caudal-1,caudal-2,caudal-3
      - --set=security.require=true
      - --set=node.host=caudal-3
      - --set=peer.listen=[::]:7172
      - --set=grpc.listen=[::]:7381
      - --set=kafka.listen=[::]:9092,[::]:7384
      - --set=kafka.advertise=caudal-3:9092,127.0.0.1:7384
    ports: ["127.0.0.1:7381:7381", "127.0.0.1:7383:7173", "127.0.0.1:7384:7384", "127.0.0.1:7385:7174"]
    volumes: ["data-3:/var/lib/caudal"]

volumes:
  data-1:
  data-2:
  data-3:
