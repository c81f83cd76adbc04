/** `pnpm freeze` records the newest cluster version, and `pnpm freeze NAME` the data of one of `pastBuilds`. */
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { openSources } from "../harness/openSources.js";

// The default `holder` of a lease contains the host name.
os.hostname = () => "host";
syncBuiltinESMExports();

const [build] = process.argv.slice(2);
const { load, close } = await openSources();
try {
  const { addFixtures } = await load("test/golden/checksums.ts");
  if (build === undefined) {
    const { freezeVersion, version } = await load("test/golden/freezeVersion.ts");
    await addFixtures(version, freezeVersion);
  } else {
    const { recordBuild } = await load("test/golden/work/record.ts");
    await addFixtures(`builds/${build}`, (folder) => recordBuild(build, folder));
  }
} finally {
  await close();
}
