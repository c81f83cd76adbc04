# Three nodes on one host. Set QUORATE_SECRET, and then run:
#   npx --yes pnpm@12 tarballs && docker compose --file deploy/compose.yaml up
name: quorate

x-environment: &environment
  QUORATE_PEERS: a=ws://a:7101,b=ws://b:7101,c=ws://c:7101
  QUORATE_LISTEN: ws://0.0.0.0:7101
  QUORATE_SECRET: ${QUORATE_SECRET:?Set QUORATE_SECRET to at least 16 random characters.}

x-node: &node
  build: { context: .., dockerfile: deploy/Dockerfile }
  restart: unless-stopped
  # Docker's restart policy cannot exclude exit codes, so the container outlives a node that needs an operator.
  entrypoint: [env]
  command:
    - sh
    - -c
    - |
      trap 'kill $$!; wait $$!; exit $$?' TERM INT
      quorate node & wait $$!
      code=$$?
      case $$code in 2 | 6 | 70) ;; *) exit $$code ;; esac
      echo "The node exited with code $$code. Fix the cause, and then restart this container." >&2
      sleep infinity & wait $$!
  stop_grace_period: 30s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  healthcheck:
    # Podman 4.3 would split the script at each space.
    test: [CMD, node, --eval, "fetch('http://127.0.0.1:7101/readyz').then(({ok})=>process.exit(ok?0:1))"]
    interval: 10s

services:
  a:
    <<: *node
    environment: { <<: *environment, QUORATE_ID: a }
    ports: ["127.0.0.1:7101:7101"]
    volumes: ["data-a:/var/lib/quorate"]
  b:
    <<: *node
    environment: { <<: *environment, QUORATE_ID: b }
    ports: ["127.0.0.1:7102:7101"]
    volumes: ["data-b:/var/lib/quorate"]
  c:
    <<: *node
    environment: { <<: *environment, QUORATE_ID: c }
    ports: ["127.0.0.1:7103:7101"]
    volumes: ["data-c:/var/lib/quorate"]

# Compose would read a name of one letter as a Windows drive.
volumes:
  data-a:
  data-b:
  data-c:
