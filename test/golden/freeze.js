/** The entry point of `pnpm freeze`. */
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { openSources } from "../harness/openSources.js";

// The default `holder` of a lease contains the host name.
os.hostname = () => "host";
syncBuiltinESMExports();

const { load, close } = await openSources();
try {
  await (await load("test/golden/freezeVersion.ts")).freezeVersion();
} finally {
  await close();
}
