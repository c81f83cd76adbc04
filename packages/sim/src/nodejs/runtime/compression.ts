/** Makes the streams of `node:zlib` work on the calling thread, because the thread pool calls back in real time. */
import { type Replacements, realProcess } from "./replacements.ts";

const zlib = realProcess.getBuiltinModule("node:zlib");
const callbacks = new WeakMap<object, () => void>();

/** The prototypes of the native handles. Node.js 20 has no Zstandard. */
const handles = ["Gzip", "BrotliCompress", "BrotliDecompress", "ZstdCompress", "ZstdDecompress"]
  .filter((name) => name in zlib)
  .map((name): object => {
    const stream = new (Reflect.get(zlib, name))();
    const prototype = Object.getPrototypeOf(stream._handle);
    stream.destroy();
    return prototype;
  });

export const compression: Replacements = [
  [
    handles,
    {
      init({ real, self }, ...given) {
        callbacks.set(
          Object(self),
          given.find((each) => typeof each === "function"),
        );
        return real();
      },
      write({ context, real, self }, ...given) {
        const callback = callbacks.get(Object(self));
        if (context.hasRealTimers || callback === undefined) return real();
        Object(self).writeSync(...given);
        return process.nextTick(() => callback.call(self));
      },
    },
  ],
];
