/**
 * Renders a recording as a self-contained HTML file. The compiled browser script is inlined from the built
 * package. The content security policy blocks all external resources.
 */
import { readFileSync } from "node:fs";
import type { RunRecording } from "./browser/recording.ts";
import { bodyOf } from "./markup.ts";
import { style } from "./style.ts";

/** The browser modules in dependency order. */
const scriptFiles = [
  "recording",
  "timeScale",
  "runIndex",
  "palette",
  "scene",
  "drawTroubles",
  "drawLanes",
  "drawMessages",
  "drawOperations",
  "drawMarks",
  "overview",
  "eventWords",
  "panel",
  "pageState",
  "inputs",
  "main",
] as const;

/** Resolves from both the source tree and the build output. */
const builtScripts = new URL("../../dist/page/browser/", import.meta.url);

const policy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";

/** Returns an HTML page that shows the run. Throws if the package has not been built. */
export function renderPage(recording: RunRecording): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<link rel="icon" href="data:,">
<title>Run of seed ${recording.seed}</title>
<style>${style}</style>
</head>
<body>
${bodyOf(recording)}
<script type="application/json" id="recording">${asInlineJson(recording)}</script>
<script type="module">${script()}</script>
</body>
</html>
`;
}

/** Escapes `<`, so that text from a run cannot close the script element. */
function asInlineJson(recording: RunRecording): string {
  return JSON.stringify(recording).replaceAll("<", "\\u003c");
}

/** Concatenates the modules into one scope. Their top-level names must be unique. */
function script(): string {
  return scriptFiles
    .map((name) => withoutModule(readFileSync(new URL(`${name}.js`, builtScripts), "utf8")))
    .join("\n");
}

function withoutModule(source: string): string {
  return source
    .replaceAll(/^import [^;]*;\n/gm, "")
    .replaceAll(/^export (?=(?:const|function|class) )/gm, "")
    .replaceAll(/^export \{\};\n/gm, "")
    .replaceAll(/^\/\/# sourceMappingURL=.*\n?/gm, "");
}
