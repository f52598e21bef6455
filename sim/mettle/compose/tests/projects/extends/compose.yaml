include:
  - parts/included.yaml
services:
  db1:
    extends: { file: parts/common.yaml, service: db }
    environment: { ID: 1 }
  db2:
    extends: db1
    environment: { ID: 2, SHARED: !reset null }
    volumes: [./two:/data]
    depends_on: { format: { condition: service_completed_successfully } }
