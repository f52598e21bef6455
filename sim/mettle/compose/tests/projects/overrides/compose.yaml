name: Shop
x-base: &base
  image: store:1
  restart: always
services:
  db:
    <<: *base
    command: [serve, --sync=never]
    entrypoint: /start
    environment: [KEPT=1, CHANGED=1, REMOVED=1, BOTH=1]
    volumes: [state:/data, ./conf:/conf:ro, /anonymous]
    healthcheck: { test: [CMD, ping], interval: 1m30s, timeout: 500ms }
    depends_on: [cache]
    networks: { back: { aliases: [primary] } }
    extra_hosts: ["peer:10.0.0.9"]
    tmpfs: /run
    devices: [/dev/sda]
  cache:
    <<: *base
    environment: { OLD: 1 }
    volumes: [state:/old]
  mapped:
    <<: *base
    environment: { KEPT: 1, REMOVED: 1 }
  dropped: *base
volumes: { state: , other: { name: fixed } }
networks: { back: , front: }
