import { connection, lazily, type Task } from "../commandSpec.ts";
import type { OptionName } from "../optionTable.ts";

const cert = lazily(() => import("../commands/cert/command.ts"));
const user = lazily(() => import("../commands/user.ts"));
const role = lazily(() => import("../commands/role.ts"));

const issuing: readonly OptionName[] = ["certs-dir", "days", "json"];

export const security: Task = {
  heading: "Secure a cluster",
  commands: [
    {
      usage: "cert",
      about: "Create and rotate TLS certificates",
      packages: ["@peculiar/x509", "reflect-metadata"],
      notes: "Nodes and clients reload certificate files that change. Do not copy ca.key to the nodes.",
      subcommands: [
        {
          usage: "ca",
          about: "Create a certificate authority",
          run: cert("runCa"),
          options: issuing,
          example: "--certs-dir certs",
        },
        {
          usage: "node <NODES...>",
          about: "Create node certificates",
          run: cert("runNode"),
          options: issuing,
          example: "a=10.0.0.1 b=10.0.0.2,b.example.com",
          notes: "Each argument is ID=HOST,HOST. The certificates are also valid for the loopback addresses.",
        },
        {
          usage: "client <USERS...>",
          about: "Create client certificates",
          run: cert("runClient"),
          options: issuing,
          example: "billing",
        },
        {
          usage: "renew",
          about: "Replace all node and client certificates and keys",
          run: cert("runRenew"),
          options: issuing,
          example: "--days 90",
        },
        {
          usage: "rotate-ca",
          about: "Add a new authority that signs all future certificates",
          run: cert("runRotateCa"),
          options: issuing,
          example: "--certs-dir certs",
          notes: "Distribute ca.crt, then run renew and distribute the certificates, then run retire-ca.",
        },
        {
          usage: "retire-ca",
          about: "Remove the earlier authorities from ca.crt",
          run: cert("runRetireCa"),
          options: ["certs-dir", "json"],
          example: "--certs-dir certs",
        },
        {
          usage: "list",
          about: "List certificates and their expiry dates",
          run: cert("runList"),
          options: ["certs-dir", "json"],
          example: "--json",
        },
      ],
    },
    {
      usage: "user",
      about: "Manage users and their tokens",
      subcommands: [
        { usage: "list", about: "List users", run: user("runList"), options: connection, example: "--json" },
        {
          usage: "add <NAME>",
          about: "Create a user and print its token",
          run: user("runAdd"),
          options: ["roles", "no-token", ...connection],
          example: "billing --roles billing",
          notes: "The token cannot be shown again.",
        },
        {
          usage: "remove <NAME>",
          about: "Remove a user",
          run: user("runRemove"),
          options: connection,
          example: "billing",
        },
        {
          usage: "grant <NAME> <ROLE>",
          about: "Give a user a role",
          run: user("runGrant"),
          options: connection,
          example: "alice admin",
        },
        {
          usage: "revoke <NAME> <ROLE>",
          about: "Take a role from a user",
          run: user("runRevoke"),
          options: connection,
          example: "alice admin",
        },
        {
          usage: "rotate <NAME>",
          about: "Print a new token; earlier tokens stay valid",
          run: user("runRotate"),
          options: connection,
          example: "billing",
        },
        {
          usage: "revoke-token <NAME> <ID>",
          about: "Revoke tokens",
          run: user("runRevokeToken"),
          options: connection,
          example: "billing old",
          notes: 'ID identifies one token. Pass "old" to revoke all but the newest, or "all" to revoke all.',
        },
      ],
    },
    {
      usage: "role",
      about: "Manage roles",
      subcommands: [
        { usage: "list", about: "List roles", run: role("runList"), options: connection, example: "--json" },
        {
          usage: "add <NAME>",
          about: "Create a role",
          run: role("runAdd"),
          options: ["read", "write", ...connection],
          example: "billing --write billing/ --read config/",
        },
        {
          usage: "remove <NAME>",
          about: "Remove a role",
          run: role("runRemove"),
          options: connection,
          example: "billing",
        },
        {
          usage: "grant <NAME> <ACCESS> [PREFIX]",
          about: "Allow read or write access to a prefix",
          run: role("runGrant"),
          options: ["all", ...connection],
          example: "billing read prices/",
          notes: "ACCESS is read or write. --all grants the empty prefix, which matches everything.",
        },
        {
          usage: "revoke <NAME> <PREFIX>",
          about: "Remove the permission for a prefix",
          run: role("runRevoke"),
          options: connection,
          example: "billing prices/",
        },
      ],
    },
  ],
};
