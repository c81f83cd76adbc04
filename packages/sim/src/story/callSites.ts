/** Finds the application's code in the call stack. */
import { executionAsyncResource } from "node:async_hooks";
import { fileURLToPath } from "node:url";

export interface CallSite {
  /** The application's file and line, such as `billing.ts:14`, or "" if only libraries are on the stack. */
  readonly place: string;
  /** `place` and its callers, which distinguish the uses of a shared function. */
  readonly path: string;
  /** The package that the application has called, if the call has come through one. */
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
const ownFiles = /\/node_modules\/(quorate|@quorate\/(base|client|node|sim|sim-cluster))\/(src|dist)\//;
const sites = new Map<string, CallSite>();
const origins = new Map<string, Origin>();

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
  let [key, libraryFile] = ["", ""];
  for (const frame of framesAbove(callSite, limit)) {
    const file = frame.getFileName() ?? "";
    const origin = originOf(file);
    if (origin === "application") key += `${file}:${frame.getPosition()} `;
    else if (origin === "library" && key === "") libraryFile = file;
  }
  key += libraryFile;
  let site = sites.get(key);
  if (site !== undefined) return site;
  const places = placesIn(stackAbove(callSite, limit, Error.prepareStackTrace));
  const [, library] = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(normalized(libraryFile)) ?? [];
  site = { place: places[0] ?? "", path: [...new Set(places)].slice(0, framesInPath).join(" < "), library };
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

/** Returns the application's places in a formatted stack, the innermost first. */
function placesIn(stack: unknown): readonly string[] {
  return [...String(stack).matchAll(/^\s*at (?:async )?(?:[^/\\\n]*? \()?(.+):(\d+):\d+\)?$/gm)]
    .filter(([, file = ""]) => originOf(file) === "application")
    .map(([, file = "", line]) => `${normalized(file).split("/").at(-1)}:${line}`);
}

/** Returns the application's file and line in the stack of `error`, or "". */
export function placeOf(error: unknown): string {
  return placesIn(Object(error).stack)[0] ?? "";
}
