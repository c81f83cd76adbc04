import { conditionFailed, connection, type Task, unknownWrite, writing } from "../commandSpec.ts";

export const keys: Task = {
  heading: "Read and write keys",
  commands: [
    {
      usage: "list [PREFIX]",
      about: "List keys and values",
      load: () => import("../commands/kv.ts"),
      options: ["limit", "cursor", "keys-only", "revision", ...connection],
      optionDescriptions: { limit: "print one page of at most N keys (default: all keys)" },
      example: "jobs/ --limit 100",
    },
    {
      usage: "watch [KEY]",
      about: "Print changes to a key or prefix",
      load: () => import("../commands/kv.ts"),
      options: ["prefix", "all", "from", ...connection],
      example: "--prefix jobs/",
    },
    {
      usage: "delete [KEY]",
      about: "Delete a key, or all keys with a prefix",
      load: () => import("../commands/kv.ts"),
      exitCodes: { 3: unknownWrite, 4: conditionFailed, 5: "the key does not exist" },
      options: ["prefix", "all", "if-revision", ...writing],
      example: "--prefix jobs/",
      notes:
        "Prints the number of deleted keys. With --prefix or --all, deletes up to 131,072 keys atomically, and more in several steps.",
      optionDescriptions: { all: "select every key except the records of recipes, under quorate/" },
    },
    {
      usage: "txn <FILE>",
      about: "Run a transaction from a JSON file",
      load: () => import("../commands/kv.ts"),
      exitCodes: {
        3: unknownWrite,
        4: "the else branch ran",
        5: "a put with keepValue or keepSession found no key",
      },
      options: writing,
      example: "txn.json",
      notes:
        'If FILE is -, reads standard input. Format:\n{"if": [{"key": "a", "version": 0}], "then": [{"put": "a", "value": 1}], "else": [{"get": "a"}]}',
    },
    {
      usage: "namespace",
      about: "Measure or delete the data of a namespace",
      load: () => import("../commands/namespace.ts"),
      subcommands: [
        {
          usage: "usage <PREFIX>",
          about: "Print the bytes of the quota that a namespace uses",
          options: connection,
          example: "tenants/acme/",
        },
        {
          usage: "remove <PREFIX>",
          about: "Delete the keys, messages and records of a namespace, and print their bytes",
          exitCodes: { 1: "work of the namespace is running, or another failure" },
          options: writing,
          example: "tenants/acme/",
          notes: "If the command is interrupted, run it again.",
        },
      ],
    },
  ],
};
