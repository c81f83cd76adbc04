packages:
  - packages/*
  - test
  - jepsen-lite
  - bench

# All dependency versions are pinned here.
catalog:
  "@arethetypeswrong/cli": 0.18.5
  "@biomejs/biome": 2.6.8
  "@electric-sql/pglite": 0.5.16
  "@grpc/grpc-js": 1.14.7
  "@microsoft/api-extractor": 7.61.0
  "@nestjs/common": 11.2.14
  "@nestjs/core": 11.2.14
  "@observablehq/plot": 0.6.17
  "@opentelemetry/api": 1.9.0
  "@opentelemetry/sdk-trace-node": 2.12.2
  "@oxc-project/runtime": 0.163.0
  "@peculiar/x509": 3.1.0
  "@types/node": 20.19.43
  "@types/pg": 8.23.1
  "@types/pg-cursor": 2.7.2
  "@types/snappyjs": 0.7.1
  "@types/ws": 8.18.2
  bufferutil: 4.3.0
  bullmq: 6.9.0
  commander: 14.0.3
  crc-32: 1.2.2
  croner: 11.2.0
  etcd3: 1.1.2
  fast-check: 4.11.0
  fastify: 5.12.10
  get-tsconfig: 4.14.8
  hdr-histogram-js: 3.0.1
  ioredis: 5.11.1
  knip: 6.44.2
  kysely: 0.28.21
  level: 10.0.0
  linkedom: 0.18.15
  msgpackr: 2.1.6
  mysql2: 3.24.5
  node-sqlite3-wasm: 0.8.60
  oxc-resolver: 11.24.2
  oxc-transform: 0.158.0
  p-retry: 7.1.1
  pg: 8.23.1
  pg-cursor: 2.22.1
  pg-promise: 12.7.1
  pino: 10.4.0
  playwright-core: 1.65.1
  postgres: 4.4.0
  preact: 11.3.0
  protobufjs: 7.6.6
  publint: 0.3.25
  redis-semaphore: 5.8.0
  reflect-metadata: 0.2.2
  rolldown: 1.2.19
  rxjs: 7.8.2
  snappyjs: 0.7.0
  sorted-btree: 2.1.0
  typescript: 7.0.2
  uplot: 1.6.32
  valibot: 1.5.0
  vite: 8.3.8
  vitest: 4.1.12
  ws: 8.23.4

# Later versions of this Fastify dependency need Node.js 22.
overrides:
  light-my-request: 6.6.0

# These packages ship prebuilt binaries, so they need no build step.
allowBuilds:
  bufferutil: false
  classic-level: false
  esbuild: false
  msgpackr-extract: false
  # Its script only checks the version ranges of its dependents.
  protobufjs: false

verifyDepsBeforeRun: install
pmOnFail: ignore
