/** What the rules need to know about a source file, from the parser of Vite. */
import { type ESTree, parseSync } from "vite";
import type { RepoFile } from "./repoFiles.ts";

export interface Import {
  readonly specifier: string;
  /** True if the compiler removes the import: `import type` and `export type … from`. */
  readonly erased: boolean;
  /** True for a dynamic `import(…)`. */
  readonly lazy: boolean;
}

export interface Syntax {
  readonly nodes: readonly ESTree.Node[];
  readonly comments: readonly ESTree.Span[];
}

/** Throws on a syntax error, which could hide a violation. */
export function syntaxOf({ path, text }: RepoFile): Syntax {
  const { program, comments, errors } = parseSync(path, text);
  if (errors[0] !== undefined) throw new Error(`${path}: ${errors[0].message}`);
  const nodes: ESTree.Node[] = [program];
  for (const node of nodes) {
    for (const value of Object.values(node)) {
      if (Array.isArray(value)) nodes.push(...value.filter(Boolean));
      else if (value?.type !== undefined) nodes.push(value);
    }
  }
  return { nodes, comments };
}

function importIn(node: ESTree.Node): Import | undefined {
  if (node.type === "CallExpression" && node.callee.type === "Identifier" && node.callee.name === "require") {
    // This repository calls `require` only at the top level, so it counts as a static import.
    const [name] = node.arguments;
    return name?.type === "Literal"
      ? { specifier: String(name.value), erased: false, lazy: false }
      : undefined;
  }
  if (!("source" in node) || node.source?.type !== "Literal") return;
  const kind = "importKind" in node ? node.importKind : "exportKind" in node && node.exportKind;
  return {
    specifier: String(node.source.value),
    erased: kind === "type" || node.type === "TSImportType",
    lazy: node.type === "ImportExpression",
  };
}

const knownImports = new WeakMap<RepoFile, readonly Import[]>();

export function importsOf(file: RepoFile): readonly Import[] {
  const imports = knownImports.get(file) ?? syntaxOf(file).nodes.flatMap((node) => importIn(node) ?? []);
  knownImports.set(file, imports);
  return imports;
}
