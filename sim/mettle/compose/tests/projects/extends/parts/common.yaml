services:
  base:
    image: store:1
    env_file: .env
    stop_signal: SIGINT
    stop_grace_period: 1m
  db:
    extends: { service: base }
    environment: [SHARED=yes, "LOCAL=${OF_PARTS:-unset}"]
    volumes: [./data:/data, ../up:/up]
