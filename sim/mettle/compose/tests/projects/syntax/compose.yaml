services:
  words:
    image: store
    command: 'one #two "a\db\nc\"d" e\ f ''g\h'' "" `a b` $$(c d) 2>log dropped'
    entrypoint: ""
    links: [numbers, "numbers:alias"]
    secrets: [key, { source: key, target: renamed }]
    configs: [{ source: inline, target: /etc/inline.conf }]
    init: true
  numbers:
    image: store
    command: >
      sh -c "a;
        b" && c
    environment: { A: 1.10, B: 0755, C: 1_000, D: 1.0, E: yes, F: 0x10, G: true, H: "", I: -3 }
    volumes:
      - { type: tmpfs, target: /scratch }
      - { type: volume, source: state, target: /state/, volume: { nocopy: true } }
      - ./key:/etc/../key:ro,z
    healthcheck: { disable: true }
    deploy: { restart_policy: { condition: on-failure }, resources: { limits: { memory: 1g } } }
    ports: ["80:80"]
    ulimits: { nofile: { soft: 65536, hard: 65536 }, memlock: -1 }
volumes: { state: }
secrets: { key: { file: ./key } }
configs: { inline: { content: "name = ${FROM_SHELL}" } }
