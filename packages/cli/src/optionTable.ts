/** Option definitions for parsing, help and completion. `node/flags.ts` adds those of `quorate node`. */

const definitions = {
  all: { about: "select every key, in place of a prefix" },
  "allow-plaintext-token": { about: "send the token to other machines without TLS" },
  at: {
    value: "TIME",
    about: "show only who held the lease at this time, such as 03:00 or 2030-01-31T03:00Z",
  },
  "etcd-base-port": { value: "PORT", about: "first of the etcd API's consecutive ports, such as 2379" },
  "base-port": { value: "PORT", about: "first of the nodes' consecutive ports (default: 7101)" },
  "certs-dir": { value: "DIR", about: "directory of certificates and keys (default: certs)" },
  config: { value: "FILE", about: "JSON configuration file; command-line options override it" },
  confirm: { value: "ID", about: "confirm the rebuild with the ID of the node" },
  cursor: { value: "CURSOR", about: "continue from the cursor of the previous page" },
  "data-dir": { value: "DIR", about: "data directory" },
  days: { value: "N", about: "days of validity (default: 365, or 3650 for a CA)" },
  "deduplication-id": { value: "ID", about: "your own ID for the message" },
  delay: { value: "TIME", about: "deliver after this time, such as 30s, 12h or 14d" },
  "dismiss-rollback": { about: "dismiss a report that the directory is an older copy, and do not rebuild" },
  "dry-run": { about: "check and report, but write nothing" },
  endpoints: {
    value: "ADDRESSES",
    about:
      "comma-separated host:port, ws:// or wss:// addresses (default: QUORATE_ENDPOINTS, or local ports 7101 to 7103)",
  },
  ephemeral: { about: "use a temporary data directory and delete it on exit" },
  force: { about: "reassign the lease immediately, even if the holder still uses it" },
  format: { value: "FORMAT", about: "store the value as text, json or bytes (default: the key's format)" },
  from: { value: "N", about: "start at revision N (default: the next change)" },
  "history-bytes": { value: "SIZE", about: "maximum size of the history, such as 64MiB" },
  "history-limit": { value: "N", about: "number of results to keep (default: 10)" },
  "history-revisions": { value: "N", about: "number of revisions to keep" },
  heal: { value: "TIME", about: "heal the partition at this time (default: 3s after --at)" },
  html: { value: "FILE", about: "write an HTML timeline (requires one seed or --replay)" },
  id: { value: "ID", about: "node ID" },
  "if-absent": { about: "write only if the key does not exist" },
  "if-index": { value: "N", about: "change only if the membership index is N" },
  "if-revision": { value: "N", about: "write only if the key's modRevision is N" },
  "if-term": { value: "TERM", about: "end only the grant with this term" },
  json: { about: "print one JSON object per line" },
  "keys-only": { about: "omit values" },
  layer: { value: "LAYER", about: "layer to simulate: store or raft (default: store)" },
  "leave-on-stop": { about: "leave the cluster when a signal stops the node" },
  limit: { value: "N", about: "maximum number of results (default: all)" },
  links: { value: "LINKS", about: "inject only one fault: keep only these links, such as n1-n2,n2-n3" },
  list: { about: "list profiles, faults and invariants" },
  listen: { value: "ADDRESS", about: "ws://host:port or wss://host:port that the node listens on" },
  "log-level": {
    value: "LEVEL",
    about: "debug, info, warn, error or silent (default: info for node, warn for cluster)",
  },
  "min-revision": { value: "N", about: "make new revisions and fencing tokens greater than N" },
  minimize: { about: "shrink a failing schedule" },
  "max-attempts": { value: "N", about: "fail a run after N non-zero exit codes or timeouts (default: 1)" },
  missed: { value: "POLICY", about: "overdue occurrences to run: latest, all or skip (default: latest)" },
  nodes: { value: "N", about: "number of nodes: 1, 3 or 5 (default: the existing cluster's size, or 3)" },
  "no-fence": { about: "inside quorate lock or schedule run, write even if the lease is lost" },
  "no-token": { about: "do not create a token (for a user who has a client certificate)" },
  "ordering-key": { value: "KEY", about: "deliver after the earlier messages with this key have ended" },
  overlap: {
    value: "POLICY",
    about: "what to do if the previous run is still active: wait, skip, cancel or allow (default: wait)",
  },
  overwrite: { about: "replace existing keys that differ" },
  prefix: { value: "PREFIX", about: "select all keys with this prefix" },
  probes: { about: "also print the internal states that the runs reach" },
  partition: { value: "NODES", about: "inject only one fault: cut off these nodes, such as n1,n2" },
  profile: { value: "NAME", about: "fault profile; see --list (default: swarm)" },
  "quota-bytes": { value: "SIZE", about: "maximum size of the store, such as 1GiB" },
  reacquire: { about: "if the lease is lost, wait for it again and restart CMD" },
  read: {
    value: "PREFIX",
    isRepeatable: true,
    about: "allow reading the keys, leases and recipes with this prefix (repeatable)",
  },
  replace: { about: "replace the message that has the deduplication ID" },
  replay: { value: "FILE", about: "replay a saved schedule" },
  "retry-delay": { value: "TIME", about: "first retry delay; it doubles with each retry (default: 1s)" },
  revision: { value: "N", about: "read at revision N" },
  roles: { value: "ROLES", about: "comma-separated roles; admin, backup and monitor are built in" },
  "run-timeout": { value: "TIME", about: "stop and fail an attempt after this time (default: no limit)" },
  "secret-file": {
    value: "FILE",
    about: "peer secrets, one per line (default: QUORATE_SECRET_FILE, or use QUORATE_SECRET)",
  },
  seed: { value: "N|A..B", about: "print the story of one seed, or check a range (default: 1..10)" },
  "skip-grace-period": { about: "grant leases immediately; safe only if all previous holders have stopped" },
  "source-ca": { value: "FILE", about: "CA certificates used to verify etcd's certificate" },
  "source-cert": { value: "FILE", about: "certificate to present to etcd" },
  "source-key": { value: "FILE", about: "private key for --source-cert" },
  "source-password-file": { value: "FILE", about: "password of the etcd user (or use ETCDCTL_PASSWORD)" },
  "source-user": { value: "NAME", about: "user name in etcd" },
  time: { value: "TIME", about: "virtual time during which each seed injects faults (default: 8s)" },
  "time-zone": { value: "ZONE", about: "IANA time zone of the expression (default: UTC)" },
  timeout: { value: "TIME", about: "request timeout, such as 500ms or 1m (default: 5s)" },
  "tls-ca": { value: "FILE", about: "trusted CA certificates (default: QUORATE_TLS_CA)" },
  "tls-cert": { value: "FILE", about: "certificate to present (default: QUORATE_TLS_CERT)" },
  "tls-key": { value: "FILE", about: "private key of the certificate (default: QUORATE_TLS_KEY)" },
  "token-file": {
    value: "FILE",
    about: "a user's token (default: QUORATE_TOKEN_FILE, or use QUORATE_TOKEN)",
  },
  trace: { about: "print every event of one run instead of its story" },
  try: { about: "fail immediately if the lease is held" },
  ttl: { value: "TIME", about: "lease time to live (default: 15s)" },
  user: { value: "NAME", about: "select the sessions of this user, as quorate session list shows it" },
  wait: { value: "TIME", about: "maximum time to wait for the lease (default: no limit)" },
  write: {
    value: "PREFIX",
    isRepeatable: true,
    about: "allow reading and writing the keys, leases and recipes with this prefix (repeatable)",
  },
} as const;

export type OptionName = keyof typeof definitions;

export interface Flag {
  /** The placeholder for the option's argument. Boolean flags have none. */
  readonly value?: string | undefined;
  readonly isRepeatable?: boolean;
  readonly about: string;
}

export type Flags = Readonly<Record<string, Flag>>;

export const optionTable: Readonly<Record<OptionName, Flag>> = definitions;

/** Maps each given option to its value, or to `true` if the option takes no value. */
export type ParsedOptions = Readonly<Partial<Record<OptionName, string | true>>>;

/** Joins the values of a repeatable option. No argument can contain this character. */
export const valueSeparator = "\0";
