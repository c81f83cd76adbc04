/** Finds the application's code in the call stack. */
import { executionAsyncResource } from "node:async_hooks";
import { fileURLToPath } from "node:url";
import { isRecord } from "@quorate/base";

export interface CallSite {
  /** The application's file and line, such as `billing.ts:14`, or "" if only libraries are on the stack. */
  readonly place: string;
  /** `place` and its callers, which distinguish the uses of a shared function. It omits installed files. */
  readonly path: string;
  /** The line in the package that the application has called, such as `pg/lib/client.js:9`, if there is one. */
  readonly library?: string | undefined;
}

type Callee = (...given: never[]) => unknown;

export const maxFrames = 16;
/** Reaches the application's line through the layers of a framework. */
const maxDeepFrames = 100;
const framesInPath = 3;
/** The folder that contains this package: `packages` in a checkout, and `node_modules/@quorate` otherwise. */
const packagesDir = normalized(new URL("../../../", import.meta.url).href);
/** The distributed `quorate` bundles the private packages. */
const ownFiles =
  /\/node_modules\/(quorate|@quorate\/(base|client|client-base|node|recipes|sim|sim-cluster))\/(src|dist)\//;
const sites = new Map<string, CallSite>();
const origins = new Map<string, Origin>();
/** The packages of the entry files in use. If an entry file is installed, its package is the application. */
export const entryPackages: Set<string | undefined> = new Set();

/** Integrations, such as `@quorate/nestjs`, use the client as any other library does. */
type Origin = "application" | "library" | "quorate" | "node";

function normalized(file: string): string {
  return (file.startsWith("file:") ? fileURLToPath(file) : file).replaceAll("\\", "/");
}

/** Classifies the file of a stack frame. A frame of native code or of `eval` has no path, and counts as `node`. */
export function originOf(file: string): Origin {
  let origin = origins.get(file);
  if (origin !== undefined) return origin;
  const path = normalized(file).replace(packagesDir, "/node_modules/@quorate/");
  if (file.startsWith("node:") || !/[/.[]/.test(path)) origin = "node";
  else if (ownFiles.test(path)) origin = "quorate";
  else origin = path.includes("/node_modules/") ? "library" : "application";
  origins.set(file, origin);
  return origin;
}

export function packageOf(file: string): string | undefined {
  return /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(normalized(file))?.[1];
}

function isApplication(file: string): boolean {
  return originOf(file) === "library" ? entryPackages.has(packageOf(file)) : originOf(file) === "application";
}

const unformatted = (_error: Error, frames: NodeJS.CallSite[]): NodeJS.CallSite[] => frames;

/**
 * V8 has no function that returns the frames of a stack. It only passes them to `Error.prepareStackTrace`, whose result
 * becomes the `stack` property. So `format` is installed for one capture.
 */
function stackAbove(callee: Callee, limit: number, format: typeof Error.prepareStackTrace): unknown {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder: { stack?: unknown } = {};
  Error.prepareStackTrace = format;
  Error.stackTraceLimit = limit;
  try {
    Error.captureStackTrace(holder, callee);
    return holder.stack;
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Returns no frames while another stack is being formatted, because V8 then ignores `prepareStackTrace`. */
function framesAbove(callee: Callee, limit: number): readonly NodeJS.CallSite[] {
  const frames = stackAbove(callee, limit, unformatted);
  return Array.isArray(frames) ? frames : [];
}

/** Returns the files of the callers of `callee`, which must be running. The direct caller comes first. */
export function callerFiles(callee: Callee, count: number = maxFrames): readonly string[] {
  return framesAbove(callee, count).map((frame) => frame.getFileName() ?? "");
}

/** Returns the site of the current call. Source maps apply only to formatted stacks, so each site is formatted once. */
export function callSite(limit: number = maxFrames): CallSite {
  let key = "";
  let called = "";
  let libraryKey = "";
  for (const frame of framesAbove(callSite, limit)) {
    const file = frame.getFileName() ?? "";
    if (isApplication(file)) key += `${file}:${frame.getPosition()} `;
    else if (key === "" && originOf(file) === "library" && packageOf(file) !== called) {
      called = String(packageOf(file));
      libraryKey = `${file}@${frame.getPosition()}`;
    }
  }
  key += libraryKey;
  let site = sites.get(key);
  if (site !== undefined) return site;
  const stack = stackAbove(callSite, limit, Error.prepareStackTrace);
  const own = new Set(placesIn(stack, (file) => originOf(file) === "application"));
  const [library] = placesIn(stack, (file) => packageOf(file) === called);
  site = { place: placeOf({ stack }), path: [...own].slice(0, framesInPath).join(" < "), library };
  sites.set(key, site);
  return site;
}

/** The site that led to each asynchronous resource. See `traced`. */
export const asyncSites: WeakMap<object, CallSite> = new WeakMap();

/** Returns the site of the current call, or else the one that led to the current callback. */
export function currentSite(limit: number = maxDeepFrames): CallSite {
  const site = callSite(limit);
  return site.place === "" ? (asyncSites.get(executionAsyncResource()) ?? site) : site;
}

/** Returns places in a formatted stack, the innermost first. An installed file has its package and its folders. */
function placesIn(stack: unknown, isWanted: (file: string) => boolean): readonly string[] {
  return [...String(stack).matchAll(/^\s*at (?:async )?(?:[^/\\\n]*? \()?(.+):(\d+):\d+\)?$/gm)]
    .filter(([, file = ""]) => isWanted(file))
    .map(([, file = "", line]) => `${normalized(file).replace(/^(.*\/node_modules|.*)\//, "")}:${line}`);
}

/** Returns the application's file and line in the stack of `error`, or "". */
export function placeOf(error: unknown): string {
  return isRecord(error) ? (placesIn(error.stack, isApplication)[0] ?? "") : "";
}
