# A three-member cluster on one machine, for evaluation. Load the image first (docs/install.md):
#     docker compose -f deploy/container/compose.yaml up
#     holdfastctl --endpoints localhost:2379,localhost:22379,localhost:32379 put greeting hello
# It has no TLS, authentication or backup, so its ports are published on loopback only. For production,
# see docs/install.md#set-up-a-cluster or docs/kubernetes.md.
name: holdfast

x-member: &member
  image: holdfast:1.0.0-rc.2
  read_only: true
  restart: on-failure
  healthcheck:
    test: [CMD, holdfastctl, endpoint, health]
    interval: 10s

x-cluster: &cluster
  ETCD_DATA_DIR: /var/lib/holdfast/data
  ETCD_INITIAL_CLUSTER: n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380

services:
  n1:
    <<: *member
    ports: ["127.0.0.1:2379:2379"]
    volumes: [n1:/var/lib/holdfast]
    environment:
      <<: *cluster
      ETCD_NAME: n1
      ETCD_ADVERTISE_CLIENT_URLS: http://n1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n1:2380
  n2:
    <<: *member
    ports: ["127.0.0.1:22379:2379"]
    volumes: [n2:/var/lib/holdfast]
    environment:
      <<: *cluster
      ETCD_NAME: n2
      ETCD_ADVERTISE_CLIENT_URLS: http://n2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n2:2380
  n3:
    <<: *member
    ports: ["127.0.0.1:32379:2379"]
    volumes: [n3:/var/lib/holdfast]
    environment:
      <<: *cluster
      ETCD_NAME: n3
      ETCD_ADVERTISE_CLIENT_URLS: http://n3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://n3:2380

volumes:
  n1:
  n2:
  n3:
