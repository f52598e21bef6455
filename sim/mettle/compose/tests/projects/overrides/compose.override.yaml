services:
  db:
    command: serve --sync=always
    environment:
      CHANGED: 2
      REMOVED: !reset null
      BOTH:
    volumes: [other:/data]
    healthcheck: { test: ping -c 1 }
    depends_on: { cache: { condition: service_healthy }, absent: { condition: service_started, required: false } }
    networks: { back: { aliases: [leader] }, front: }
    extra_hosts: { other: 10.0.0.8 }
    tmpfs: ["/tmp:size=1m"]
    devices: !reset []
  cache:
    environment: !override { NEW: 1 }
    volumes: !override [./new:/new]
    restart: on-failure:3
  mapped:
    environment: { REMOVED: !reset null }
  dropped: !reset
  absent: { image: store, profiles: [never] }
---
services:
  cache: { hostname: second-document }
