import { readFileSync } from "node:fs";
import { defineConfig } from "vitepress";
import { miniSearchOptions } from "./search.js";
import { labelWideTables } from "./tables.js";

const { base, sidebar, properties } = JSON.parse(
  readFileSync(new URL("../dist/pages/site.json", import.meta.url), "utf8"),
);

const linksOf = (items) => items.flatMap(({ link, items = [] }) => [link ?? [], linksOf(items)].flat());
const listed = new Set(linksOf(Object.values(sidebar).flat()));

export default defineConfig({
  title: "Quorate",
  description: "Cron jobs, queues, locks and leader election across the replicas of a Node.js service.",
  base,
  srcDir: "dist/pages",
  outDir: "dist/html",
  cacheDir: "dist/cache",
  // Keeps the sidebars out of each page's HTML.
  metaChunk: true,
  head: [["link", { rel: "icon", href: `${base}logo.svg` }]],
  // The pages must mean the same here as on a code host: the same anchors, and no syntax in braces.
  markdown: {
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replace(/[^\p{L}\p{N}_ -]/gu, "")
          .replaceAll(" ", "-"),
    },
    attrs: { disable: true },
    config(markdown) {
      markdown.core.ruler.push("label-wide-tables", labelWideTables);
      const { fence } = markdown.renderer.rules;
      markdown.renderer.rules.fence = (tokens, at, ...rest) =>
        tokens[at].info === "mermaid"
          ? `<Diagram source="${encodeURIComponent(tokens[at].content)}" />`
          : fence(tokens, at, ...rest);
      for (const rule of ["text", "code_inline"]) {
        const render = markdown.renderer.rules[rule];
        markdown.renderer.rules[rule] = (...args) => render(...args).replaceAll("{{", "{<!---->{");
      }
    },
  },
  transformPageData({ relativePath, frontmatter }) {
    if (relativePath.startsWith("api/")) frontmatter.pageClass = "api";
    // For a page that no sidebar lists, "Next" would lead to the first page.
    if (!listed.has(`/${relativePath}`)) Object.assign(frontmatter, { prev: false, next: false });
  },
  // The largest chunk is the search index, which loads on demand.
  vite: { build: { chunkSizeWarningLimit: 4_000 } },
  themeConfig: {
    logo: "/logo.svg",
    nav: [
      { text: "Guides", link: "/guide/", activeMatch: "^/guide/" },
      { text: "API", link: "/api/", activeMatch: "^/api/" },
      { text: "Command line", link: "/reference/command" },
      { text: "Examples", link: "/examples/" },
    ],
    sidebar,
    outline: [2, 3],
    search: {
      provider: "local",
      options: { detailedView: true, miniSearch: miniSearchOptions(properties) },
    },
    footer: { message: "Licensed under Apache-2.0." },
  },
});
