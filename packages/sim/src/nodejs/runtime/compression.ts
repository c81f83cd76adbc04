/** Makes the streams of `node:zlib` work on the calling thread, because the thread pool calls back in real time. */
import { type ZlibHandle, zlibHandleOf } from "../privateNames.ts";
import { realProcess } from "../real.ts";
import type { Replacements } from "./replacements.ts";

const zlib = realProcess.getBuiltinModule("node:zlib");
/** A handle keeps its callback in native code, so the simulator takes a copy when the stream passes it in. */
const callbacks = new WeakMap<ZlibHandle, () => void>();

/** The prototypes of the native handles, which only an instance leads to. Node.js 20 has no Zstandard. */
const handles = ["Gzip", "BrotliCompress", "BrotliDecompress", "ZstdCompress", "ZstdDecompress"]
  .filter((name) => name in zlib)
  .map((name): object => {
    const stream = new (Reflect.get(zlib, name))();
    const prototype = Object.getPrototypeOf(zlibHandleOf(stream));
    stream.destroy();
    return prototype;
  });

export const compression: Replacements = [
  [
    handles,
    {
      init({ real, self }, ...given) {
        const callback = given.find((each) => typeof each === "function");
        callbacks.set(self as ZlibHandle, callback);
        return real();
      },
      write({ context, real, self }, ...given) {
        const handle = self as ZlibHandle;
        const callback = callbacks.get(handle);
        if (context.hasRealTimers || callback === undefined) return real();
        handle.writeSync(...given);
        // The stream expects its callback after `write` has returned.
        return process.nextTick(() => callback.call(handle));
      },
    },
  ],
];
