/**
 * Extracts code blocks from the documentation. The opening fence determines how a block is tested:
 *
 *   ```ts        compiled        ```ts run    compiled and run
 *   ```sh run    run             ```sh        not tested
 *   ```js run    run as it is, as an .mjs file
 *
 * A `run SIGTERM` block does not exit by itself. It receives SIGTERM after its first output.
 * A `js file=NAME` block is a file beside the blocks that run.
 * A `text output` block is what the block before it prints, and a `text excerpt` block is a part of that.
 * The `typescript` blocks of the NestJS pages are files of the project in test/packaging/nestProject.ts.
 *
 * An `@example` in a docstring is one `js` block, which is both compiled as TypeScript and run as it is. If it mentions
 * SIGTERM, it receives that signal.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { filesBelow, root } from "../tidy/repoFiles.ts";

export interface CodeBlock {
  /** The start of the block, such as `README.md:12`. */
  readonly place: string;
  readonly language: string;
  readonly run: boolean;
  readonly endsBy: "itself" | "SIGTERM";
  readonly text: string;
  readonly isOutput?: true;
  readonly isExcerpt?: true;
  readonly file?: string | undefined;
}

export function codeBlocksOf(path: string, markdown: string): CodeBlock[] {
  const blocks: CodeBlock[] = [];
  let open: { info: string; line: number; lines: string[] } | undefined;
  for (const [index, line] of markdown.split("\n").entries()) {
    const fence = /^```\s*(.*)$/.exec(line);
    if (fence === null) open?.lines.push(line);
    else if (open === undefined) open = { info: fence[1] ?? "", line: index + 1, lines: [] };
    else {
      const [language = "", ...words] = open.info.split(/\s+/);
      const text = `${open.lines.join("\n")}\n`;
      blocks.push({
        place: `${path}:${open.line}`,
        language,
        run: words.includes("run"),
        endsBy: words.includes("SIGTERM") ? "SIGTERM" : "itself",
        text,
        file: /\bfile=(\S+)/.exec(open.info)?.[1],
        ...(words.includes("output") && { isOutput: true }),
        ...(words.includes("excerpt") && { isExcerpt: true }),
      });
      open = undefined;
    }
  }
  if (open !== undefined) throw new Error(`${path}:${open.line}: unterminated code block`);
  return blocks;
}

/** Returns the blocks in the README, the guides, the reference and the package READMEs. */
export function allCodeBlocks(): CodeBlock[] {
  const paths = ["docs", "packages"]
    .flatMap((folder) => filesBelow(join(root, folder)))
    .map(({ path }) => path);
  return ["README.md", ...paths.filter((path) => path.endsWith(".md"))].flatMap((path) =>
    codeBlocksOf(path, readFileSync(join(root, path), "utf8")),
  );
}

export interface DocstringExample extends CodeBlock {
  /** The name of the declaration that has the docstring. */
  readonly of: string;
}

export function examplesOf(path: string, source: string): DocstringExample[] {
  const lines = source.split("\n").map((line) => line.replace(/^ *\*( |$)/, ""));
  return lines.flatMap((line, index) => {
    if (!/(^|\s)@example\b/.test(line)) return [];
    const place = `${path}:${index + 1}`;
    const example = /^@example\n```js\n(.*?\n)```\n.*?\*\/\s*(?:(?:export|async|function) )*(\w+)/s;
    const [, text, of] = example.exec(lines.slice(index).join("\n")) ?? [];
    if (text === undefined || of === undefined) {
      throw new Error(`${place}: an @example must be a js code block`);
    }
    return {
      place,
      language: "js",
      run: true,
      endsBy: text.includes("SIGTERM") ? "SIGTERM" : "itself",
      text,
      of,
    };
  });
}

/** Returns the examples in the docstrings of all packages. */
export function allDocstringExamples(): DocstringExample[] {
  return filesBelow(join(root, "packages"))
    .filter(({ path, text }) => /^packages\/[^/]+\/src\/.*\.tsx?$/.test(path) && text.includes("@example"))
    .flatMap(({ path, text }) => examplesOf(path, text));
}
