services:
  db:
    build: .
    env_file:
      - first.env
      - { path: second.env }
      - { path: raw.env, format: raw }
      - { path: absent.env, required: false }
    environment:
      OWN: own
      A: own
      UNSET_HERE:
      PEERS:
      FILE: $EXPORTED|$USES_BOTH|$BOTH|$HASH|$SINGLE|$DOUBLE|$LINES|$COLON|$FROM_SHELL
      FORMS: ${EMPTY:-a}|${EMPTY-b}|${NONE-c}|${EMPTY:+d}|${EMPTY+e}|${NONE:-${SEED:-f}}|${SEED:?}|$NONE|$$SEED|$ |${NONE:-a b}
      PROJECT: ${COMPOSE_PROJECT_NAME}
    deploy:
      replicas: ${REPLICAS:-2}
    volumes: ["${PWD}/state:/state", "~/cache:/cache"]
  chosen: { image: "store:${TAG:-1}", profiles: [other, chosen] }
  left-out: { image: store, profiles: [other] }
