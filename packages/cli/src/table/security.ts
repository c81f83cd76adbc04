import { connection, type Task } from "../commandSpec.ts";
import type { OptionName } from "../optionTable.ts";

const issuing: readonly OptionName[] = ["certs-dir", "days", "json"];

export const security: Task = {
  heading: "Secure a cluster",
  commands: [
    {
      usage: "cert",
      about: "Create and rotate TLS certificates",
      load: () => import("../commands/cert/command.ts"),
      packages: ["@peculiar/x509", "reflect-metadata"],
      notes: "Nodes and clients reload certificate files that change. Do not copy ca.key to the nodes.",
      subcommands: [
        {
          usage: "ca",
          about: "Create a certificate authority",
          options: issuing,
          example: "--certs-dir certs",
        },
        {
          usage: "node <NODES...>",
          about: "Create node certificates",
          options: issuing,
          example: "a=10.0.0.1 b=10.0.0.2,b.example.com",
          notes: "Each argument is ID=HOST,HOST. The certificates are also valid for the loopback addresses.",
        },
        {
          usage: "client <USERS...>",
          about: "Create client certificates",
          options: issuing,
          example: "billing",
        },
        {
          usage: "renew",
          about: "Replace all node and client certificates and keys",
          options: issuing,
          example: "--days 90",
        },
        {
          usage: "rotate-ca",
          about: "Add a new authority that signs all future certificates",
          options: issuing,
          example: "--certs-dir certs",
          notes: "Distribute ca.crt, then run renew and distribute the certificates, then run retire-ca.",
        },
        {
          usage: "retire-ca",
          about: "Remove the earlier authorities from ca.crt",
          options: ["certs-dir", "json"],
          example: "--certs-dir certs",
        },
        {
          usage: "list",
          about: "List certificates and their expiry dates",
          options: ["certs-dir", "json"],
          example: "--json",
        },
      ],
    },
    {
      usage: "user",
      about: "Manage users and their tokens",
      load: () => import("../commands/user.ts"),
      subcommands: [
        { usage: "list", about: "List users", options: connection, example: "--json" },
        {
          usage: "add <NAME>",
          about: "Create a user and print its token",
          options: ["roles", "no-token", ...connection],
          example: "billing --roles billing",
          notes: "The token cannot be shown again.",
        },
        { usage: "remove <NAME>", about: "Remove a user", options: connection, example: "billing" },
        {
          usage: "grant <NAME> <ROLE>",
          about: "Give a user a role",
          options: connection,
          example: "alice admin",
        },
        {
          usage: "revoke <NAME> <ROLE>",
          about: "Take a role from a user",
          options: connection,
          example: "alice admin",
        },
        {
          usage: "rotate <NAME>",
          about: "Print a new token; earlier tokens stay valid",
          options: connection,
          example: "billing",
        },
        {
          usage: "revoke-token <NAME> <ID>",
          about: "Revoke tokens",
          options: connection,
          example: "billing old",
          notes: 'ID identifies one token. Pass "old" to revoke all but the newest, or "all" to revoke all.',
        },
      ],
    },
    {
      usage: "role",
      about: "Manage roles",
      load: () => import("../commands/role.ts"),
      subcommands: [
        { usage: "list", about: "List roles", options: connection, example: "--json" },
        {
          usage: "add <NAME>",
          about: "Create a role",
          options: ["read", "write", ...connection],
          example: "billing --write billing/ --read config/",
        },
        { usage: "remove <NAME>", about: "Remove a role", options: connection, example: "billing" },
        {
          usage: "grant <NAME> <ACCESS> [PREFIX]",
          about: "Allow read or write access to a prefix",
          options: ["all", ...connection],
          example: "billing read prices/",
          notes: "ACCESS is read or write. --all grants the empty prefix, which matches everything.",
        },
        {
          usage: "revoke <NAME> <PREFIX>",
          about: "Remove the permission for a prefix",
          options: connection,
          example: "billing prices/",
        },
      ],
    },
  ],
};
