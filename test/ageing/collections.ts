/**
 * Measures everything that some objects keep in memory, by the field or variable that holds it. It reads a heap
 * snapshot, because only that shows private fields, closures, suspended functions and the reactions of promises.
 */
import { Session } from "node:inspector/promises";
import { json } from "node:stream/consumers";
import { types } from "node:util";
import { getHeapSnapshot } from "node:v8";

/** https://learn.microsoft.com/microsoft-edge/devtools/memory-problems/heap-snapshot-schema */
interface Snapshot {
  readonly snapshot: {
    readonly meta: Record<`${"node" | "edge" | "location"}_fields`, string[]> &
      Record<`${"node" | "edge"}_types`, [string[]]>;
  };
  readonly nodes: number[];
  readonly edges: number[];
  readonly locations: number[];
  readonly strings: string[];
}

interface Edge {
  readonly type: string;
  readonly name: string;
  readonly to: number;
}

/** The references to V8's own data, to prototypes and to the global object. */
const skippedEdges = new Set([
  "map",
  "__proto__",
  "prototype",
  "shared",
  "code",
  "feedback_cell",
  "scope_info",
]);
const skippedNodes = /^(global\b|system \/ (NativeContext|Map|FeedbackCell|ScopeInfo|Script)\b)/;
/** An object with more keys is a dictionary, and not a record. */
const maxFields = 32;
const maxNames = 4;
const maxPathLength = 300;

/** Lets the snapshot's reader find the arguments. */
class Census {
  readonly roots: readonly object[];
  readonly excluded: readonly object[];
  collections: object[] = [];

  constructor(roots: readonly object[], excluded: readonly object[]) {
    this.roots = roots;
    this.excluded = excluded;
  }
}

export interface Collection {
  /** The number of objects, plus the number of their entries. */
  readonly size: number;
  /** The holders that lead from a root to one of the objects. */
  readonly path: string;
}

interface Visit {
  readonly node: number;
  /** A class or a file, and the fields or variables that lead from it to the node. */
  readonly names: readonly string[];
  /** False within a collection, whose contents count towards it. */
  readonly takesNames: boolean;
  /** The earlier holders. */
  readonly path: string;
}

/**
 * Returns the collections by holder, such as `QueueMonitor.#byName`. A holder is the nearest class or function of a
 * file that `isMeasured`. The walk does not enter `excluded` objects, or the instances and functions of other files,
 * except for roots and the instances of libraries.
 */
export async function measureCollections(
  roots: readonly object[],
  excluded: readonly object[],
  isMeasured: (file: string) => boolean,
): Promise<Map<string, Collection>> {
  const census = new Census(roots, excluded);
  const { files, objects } = await inspect();
  // A snapshot omits numbers, so it does not show the size of a collection.
  census.collections = objects.splice(0).filter((object) => sizeOf(object) > 0);
  const lengths = census.collections.map(sizeOf);
  const heap = new Heap((await json(getHeapSnapshot())) as Snapshot);
  census.collections = [];
  const elementsOf = (field: keyof Census): Edge[] =>
    heap.edgesOf(heap.fieldOf("Census", field)).filter(({ type }) => type === "element");
  const entries = new Map(elementsOf("collections").map(({ name, to }) => [to, lengths[Number(name)]]));
  const seen = new Set(elementsOf("excluded").map(({ to }) => to));
  const collections = new Map<string, Collection>();
  for (const root of elementsOf("roots")) {
    const queue: Visit[] = [{ node: root.to, names: [heap.nameOf(root.to)], takesNames: true, path: "" }];
    for (let { node, names, takesNames, path } of queue) {
      const type = heap.typeOf(node);
      const holder = names.join(".");
      if (type === "object" || type === "closure") {
        const size = (collections.get(holder)?.size ?? 0) + 1 + (entries.get(node) ?? 0);
        collections.set(holder, { size, path });
      }
      const file = node === root.to ? undefined : files.get(heap.scripts.get(node) ?? -1);
      if (file !== undefined && isMeasured(file)) {
        const isInstance = type === "object" && heap.nameOf(node) !== "Generator";
        names = [isInstance ? heap.nameOf(node) : `(${file.split("/").slice(-2).join("/")})`];
        takesNames = true;
        path = `${path}${holder} > `.slice(-maxPathLength);
      } else if (file !== undefined && (type === "closure" || !/^node:|\/node_modules\//.test(file))) {
        continue;
      } else if (file !== undefined || entries.has(node) || names.length > maxNames) {
        takesNames = false;
      }
      for (const edge of heap.edgesOf(node)) {
        if (seen.has(edge.to) || !heap.isData(node, edge)) continue;
        seen.add(edge.to);
        const isNamed = takesNames && (edge.type === "property" || edge.type === "context");
        queue.push({ node: edge.to, names: isNamed ? [...names, edge.name] : names, takesNames, path });
      }
    }
  }
  return collections;
}

function sizeOf(object: object): number {
  if (types.isProxy(object) || types.isModuleNamespaceObject(object) || ArrayBuffer.isView(object)) return 0;
  if (types.isMap(object) || types.isSet(object)) return object.size;
  if (Array.isArray(object)) return object.length;
  const { length } = Object.keys(object);
  return length > maxFields ? length : 0;
}

/** Returns the files by script id, and all objects. */
async function inspect(): Promise<{ files: Map<number, string>; objects: object[] }> {
  const session = new Session();
  const files = new Map<number, string>();
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => files.set(Number(params.scriptId), params.url));
  await session.post("Debugger.enable");
  await session.post("Debugger.disable");
  const { result } = await session.post("Runtime.evaluate", { expression: "Object.prototype" });
  const found = await session.post("Runtime.queryObjects", { prototypeObjectId: result.objectId! });
  const functionDeclaration = "function () { globalThis.queriedObjects = this; }";
  await session.post("Runtime.callFunctionOn", { objectId: found.objects.objectId!, functionDeclaration });
  session.disconnect();
  const objects: object[] = Reflect.get(globalThis, "queriedObjects");
  Reflect.deleteProperty(globalThis, "queriedObjects");
  return { files, objects };
}

/** A node is its offset in `nodes`, and starts with its type and name. An edge has a type, a name and a target. */
class Heap {
  /** The script that defines a function, or the class of an object. */
  readonly scripts = new Map<number, number>();
  readonly #data: Snapshot;
  /** The offset in `edges` for each node, and for the end. */
  readonly #firstEdges = [0];
  readonly #width: number;

  constructor(data: Snapshot) {
    const { nodes, locations, snapshot } = data;
    const { node_fields, location_fields } = snapshot.meta;
    this.#data = data;
    this.#width = node_fields.length;
    for (let at = node_fields.indexOf("edge_count"); at < nodes.length; at += this.#width) {
      this.#firstEdges.push(this.#firstEdges.at(-1)! + 3 * nodes[at]!);
    }
    for (let at = 0; at < locations.length; at += location_fields.length) {
      this.scripts.set(locations[at]!, locations[at + location_fields.indexOf("script_id")]!);
    }
  }

  typeOf(node: number): string {
    return this.#data.snapshot.meta.node_types[0][this.#data.nodes[node]!]!;
  }

  nameOf(node: number): string {
    return this.#data.strings[this.#data.nodes[node + 1]!]!;
  }

  edgesOf(node: number): Edge[] {
    const { edges, strings, snapshot } = this.#data;
    const found: Edge[] = [];
    const index = node / this.#width;
    for (let at = this.#firstEdges[index]!; at < this.#firstEdges[index + 1]!; at += 3) {
      const type = snapshot.meta.edge_types[0][edges[at]!]!;
      const name = type === "element" || type === "hidden" ? String(edges[at + 1]) : strings[edges[at + 1]!]!;
      found.push({ type, name, to: edges[at + 2]! });
    }
    return found;
  }

  isData(from: number, { type, name, to }: Edge): boolean {
    // The value in a `WeakMap` has an edge from the table and from the key, but only the key keeps it.
    if (name.includes("pair in WeakMap") && !["object", "closure"].includes(this.typeOf(from))) return false;
    if (type === "weak" || (skippedEdges.has(name) && (type === "internal" || name.includes("proto")))) {
      return false;
    }
    return (
      ["object", "closure", "array", "hidden"].includes(this.typeOf(to)) &&
      !skippedNodes.test(this.nameOf(to))
    );
  }

  /** Returns a field of the only instance of a class. */
  fieldOf(className: string, field: string): number {
    for (let node = 0; node < this.#data.nodes.length; node += this.#width) {
      const edge = this.nameOf(node) === className && this.edgesOf(node).find(({ name }) => name === field);
      if (edge) return edge.to;
    }
    throw new Error(`The heap has no ${className}.`);
  }
}
