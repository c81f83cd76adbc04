/**
 * Copies the repository's Markdown to the site, starting at the home page and following every link. The
 * originals use relative links that work on a code host, so this module translates each link.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";
import { openSources } from "../test/harness/openSources.js";

export const root = fileURLToPath(new URL("..", import.meta.url));
export const pagesFolder = `${root}site/dist/pages`;

const sources = await openSources();
const { mutantTable } = await sources.load("test/mutants/page.ts").finally(sources.close);

const mutantsMarker = "<!-- mutants -->";

const read = (path) => readFileSync(root + path, "utf8");
const renamed = {
  "site/home.md": "index.md",
  "README.md": "overview.md",
  "docs/README.md": "guide/index.md",
};
const languages = { cjs: "js", service: "ini", tpl: "yaml", Dockerfile: "docker" };

export function writePage(path, text) {
  mkdirSync(posix.dirname(`${pagesFolder}/${path}`), { recursive: true });
  writeFileSync(`${pagesFolder}/${path}`, text);
}

/** Lists only source files, because a working copy can also hold keys and data. */
function folderListing(folder) {
  const links = readdirSync(root + folder, { withFileTypes: true })
    .filter(({ name }) => !/^(\.|node_modules$|dist$|quorate-data$|certs$)/.test(name))
    .filter((entry) => entry.isDirectory() || /\.(tsx?|c?js|ya?ml|tpl|css|py)$/.test(entry.name))
    .map((entry) => `- [\`${entry.name}${entry.isDirectory() ? "/" : ""}\`](${entry.name})`);
  return `# ${folder}\n\n${links.join("\n")}\n`;
}

/** Returns the file's path on the site, and a function that writes it there. */
function destinationOf(path) {
  const unlisted = "---\nsearch: false\naside: false\n---\n\n";
  if (statSync(root + path).isDirectory()) {
    if (existsSync(`${root}${path}/README.md`)) return destinationOf(`${path}/README.md`);
    const text = () => unlisted + withSiteLinks(folderListing(path), `${path}/README.md`);
    return { page: `source/${path}/index.md`, write: (page) => writePage(page, text()) };
  }
  if (path.endsWith(".md")) {
    const name = path.replace(/^docs\//, "").replace(/README\.md$/, "index.md");
    const text = () => {
      const source = read(path);
      // The table of mutants has nearly every word of the project, so it would match most searches.
      const head = source.includes(mutantsMarker) ? "---\nsearch: false\n---\n\n" : "";
      return head + withSiteLinks(withIncludes(source), path);
    };
    return { page: renamed[path] ?? name.toLowerCase(), write: (page) => writePage(page, text()) };
  }
  if (/\.(png|svg)$/.test(path)) {
    return { page: path, write: (page) => cpSync(root + path, `${pagesFolder}/public/${page}`) };
  }
  if (/^(examples|deploy)\//.test(path)) {
    const extension = path.split(/[./]/).at(-1);
    const code = `\`\`\`\`${languages[extension] ?? extension}\n${read(path)}\`\`\`\`\n`;
    const write = (page) => writePage(page, `${unlisted}# ${path}\n\n${code}`);
    return { page: `source/${path.replaceAll(".", "-")}.md`, write };
  }
  // Highlighting hundreds of files would take minutes. The byte order mark tells browsers the encoding.
  const write = (page) => writePage(`public/${page}`, `\uFEFF${read(path)}`);
  // GitHub Pages omits folders whose name starts with a dot.
  return { page: `source/${path.replace(/^\./, "")}.txt`, write };
}

const published = new Set();

/** Publishes a file or folder of the repository and everything that it links to. Returns its URL. */
export function publish(path) {
  const { page, write } = destinationOf(path);
  if (!published.has(page)) {
    published.add(page);
    write(page);
  }
  return `/${page}`;
}

function linkFrom(path, link) {
  if (/^([a-z]+:|#|\/)/.test(link)) return link;
  const [file, anchor] = link.split("#");
  const target = posix.join(posix.dirname(path), file).replace(/\/$/, "");
  if (target.startsWith("..") || !existsSync(root + target)) {
    throw new Error(`${path} links to ${link}, which is not in the repository.`);
  }
  return publish(target) + (anchor === undefined ? "" : `#${anchor}`);
}

function withSiteLinks(markdown, path) {
  const codeOrLink = /^ *```[\s\S]*?^ *```|`[^`]*`|\]\(([^)\s]+)\)/gm;
  return markdown.replace(codeOrLink, (code, link) => (link ? `](${linkFrom(path, link)})` : code));
}

function exampleOf(path, heading) {
  const [, section = ""] = read(path).split(`# ${heading}\n`);
  const example = /^```[jt]s[\s\S]*?^```/m.exec(section);
  if (example === null) throw new Error(`${path} has no program below the heading "${heading}".`);
  return example[0];
}

/**
 * Replaces `<!-- example: PATH#HEADING -->` with the first program below that heading, which the tests run,
 * and `<!-- mutants -->` with the table of mutants.
 */
function withIncludes(markdown) {
  return markdown
    .replace(/<!-- example: (\S+)#(.+) -->/g, (_, path, heading) => exampleOf(path, heading))
    .replace(mutantsMarker, () => mutantTable);
}

/**
 * Turns each section of docs/README.md into a group of the sidebar, whose order also gives "Previous" and "Next". A
 * page can have only one place in that order, so "Common tasks", which links into other sections, is left out.
 */
export function guideSidebar() {
  const [, ...all] = withSiteLinks(read("docs/README.md"), "docs/README.md").split(/^## /m);
  const sections = all.filter((section) => !section.startsWith("Common tasks\n"));
  return sections.map((section, index) => ({
    text: section.split("\n")[0],
    collapsed: index > 0,
    items: [...section.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)].map(([, text, link]) => ({
      text: text.replace(/^./, (first) => first.toUpperCase()).replaceAll("`", ""),
      link,
    })),
  }));
}
