#!/usr/bin/env node
/** The `quorate` command of a checkout. Runs the bundle if it is up to date, which halves the startup time. */
import { bundleIsCurrent } from "./bundle.js";

await import(bundleIsCurrent() ? "../dist/package/dist/bin.js" : "@quorate/cli/bin");
