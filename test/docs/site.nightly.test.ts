/** Builds the documentation site below a base path, checks its HTML, and uses it in headless Chromium. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { chromium, type Page } from "playwright-core";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { chromiumOptions } from "../harness/real/browser.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { filesBelow, root } from "../tidy/repoFiles.ts";

const base = "/some/base/";
const folder = `${root}/site/dist/html`;
/** The HTML of each page, by its path below the base. */
const pages = new Map<string, string>();

beforeAll(async () => {
  await promisify(execFile)("npx", ["--yes", "pnpm@12", "--dir", "site", "run", "build", "--base", base], {
    cwd: root,
  });
  for (const path of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
    if (path.endsWith(".html")) pages.set(path, readFileSync(`${folder}/${path}`, "utf8"));
  }
}, 600_000);

/** Returns the file that a static host serves for this URL. */
function fileAt({ pathname }: URL): string | undefined {
  const path = decodeURIComponent(pathname).replace(/\/$/, "/index.html").slice(base.length);
  return pathname.startsWith(base) && (pages.has(path) || existsSync(`${folder}/${path}`)) ? path : undefined;
}

const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map((match) => match[1] as string);

/** Returns the source file of each entry point of a workspace package, by the name to import. */
function entryPointsOf(name: string): [string, URL][] {
  const directory = name.replace("@quorate/", "");
  const manifest = pathToFileURL(`${root}/packages/${directory}/package.json`);
  return Object.entries<Record<string, string>>(JSON.parse(readFileSync(manifest, "utf8")).exports)
    .filter(([subpath]) => !/internal|package\.json/.test(subpath))
    .map(([subpath, targets]) => [name + subpath.slice(1), new URL(targets["quorate-source"]!, manifest)]);
}

function sourceOf(entryPoint: string): URL {
  const name = entryPoint.split("/").slice(0, 2).join("/");
  return new Map(entryPointsOf(name)).get(entryPoint)!;
}

/** Returns the names that a source file exports, including types. */
function exportsOf(file: URL): string[] {
  const source = readFileSync(file, "utf8").replace(/\/\*[\s\S]*?\*\//g, "");
  const listed = captures(source, /^export (?:type )?\{([^}]*)\}/gm).flatMap((list) =>
    captures(list, /(\w+)\s*(?:,|$)/g),
  );
  const declared = captures(source, /^export (?:async )?(?:function|class|const|interface|type) (\w+)/gm);
  const forwarded = captures(source, /^export (?:type )?\* from "(.*)"/gm).flatMap((from) =>
    exportsOf(from.startsWith(".") ? new URL(from, file) : sourceOf(from)),
  );
  return [...listed, ...declared, ...forwarded];
}

async function openSite(width: number): Promise<{ page: Page; problems: string[] }> {
  const types: Record<string, string> = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".svg": "image/svg+xml",
  };
  const server = createServer((request, response) => {
    const path = fileAt(new URL(request.url ?? "", "http://site"));
    if (path === undefined) return void response.writeHead(404).end();
    response.setHeader("content-type", types[extname(path)] ?? "application/octet-stream");
    response.end(readFileSync(`${folder}/${path}`));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const home = `http://127.0.0.1:${(server.address() as AddressInfo).port}${base}`;
  const browser = await chromium.launch(chromiumOptions);
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ baseURL: home, viewport: { width, height: 860 } });
  const problems: string[] = [];
  page.on("console", (message) => problems.push(message.text()));
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("request", (request) => {
    if (!request.url().startsWith(home)) problems.push(`Requested ${request.url()}`);
  });
  return { page, problems };
}

describe("the built site", () => {
  it("has a page for every file in docs", () => {
    const missing = filesBelow(`${root}/docs`)
      .map(({ path }) => path.replace("docs/README", "docs/guide/index"))
      .filter((path) => path.endsWith(".md") && !pages.has(path.replace(/^docs\/(.*)md$/, "$1html")));
    expect(missing).toEqual([]);
  });

  it("has no broken link, anchor or image", () => {
    const broken: string[] = [];
    let count = 0;
    for (const [path, html] of pages) {
      for (const link of new Set(captures(html, /<[a-z]+ (?:[^<>]* )?(?:href|src)="([^"]*)"/g))) {
        const url = new URL(link, `http://site${base}${path}`);
        if (url.host !== "site") continue;
        count += 1;
        const target = fileAt(url);
        const anchor = decodeURIComponent(url.hash.slice(1));
        if (target === undefined || (anchor !== "" && !pages.get(target)?.includes(` id="${anchor}"`))) {
          broken.push(`${path}: ${link}`);
        }
      }
    }
    expect(broken).toEqual([]);
    expect(count).toBeGreaterThan(10_000);
  });

  it("leads with Previous and Next through every guide, in the order of the index", () => {
    const pager = (path: string, side: string): string | undefined =>
      new RegExp(`pager-link ${side}" href="${base}([^"]*)"`)
        .exec(pages.get(path) ?? "")?.[1]
        ?.replace(/\/$/, "/index.html");
    const visited = ["overview.html"];
    for (let next = pager("overview.html", "next"); next !== undefined; next = pager(next, "next")) {
      expect(visited).not.toContain(next);
      expect(pager(next, "prev"), next).toBe(visited.at(-1));
      visited.push(next);
    }
    const index = readFileSync(`${root}/docs/README.md`, "utf8").replace(/^## Common tasks.*?^## /ms, "");
    const guides = captures(index, /\]\((guide\/[^)]*)\.md\)/g).map((path) => `${path}.html`);
    expect(visited.filter((path) => path.startsWith("guide/"))).toEqual(guides);
    const others = [...pages.keys()].filter((path) => !visited.includes(path));
    expect(others.filter((path) => path.startsWith("guide/"))).toEqual(["guide/index.html"]);
    expect(others.filter((path) => !path.startsWith("api/") && pager(path, "next"))).toEqual([]);
  });

  it("loads nothing from another host", () => {
    const external = /<(?!a )[a-z]+ [^<>]*(?:href|src)="((?:https?:)?\/\/[^"]*)"/g;
    expect([...pages.values()].flatMap((html) => captures(html, external))).toEqual([]);
  });

  it("has a reference entry for every export of every public entry point", () => {
    const entryPoints = ["quorate", "@quorate/sim", "@quorate/nestjs"].flatMap(entryPointsOf);
    const missing = entryPoints.flatMap(([name, source]) => {
      const index = pages.get(`api/${name.replace("@quorate/", "")}/index.html`) ?? "";
      const entries = captures(/<main.*<\/main>/s.exec(index)?.[0] ?? "", /href="[^"]*\/(\w+)\.html"/g);
      const names = exportsOf(source);
      expect(names, name).not.toEqual([]);
      return names.filter((each) => !entries.includes(each)).map((each) => `${name}: ${each}`);
    });
    expect(missing).toEqual([]);
  });
});

describe("the site in Chromium", () => {
  const missing = missingRequirement(["chromium"], false);

  it("finds the guide for a task first, and a function by its name", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const { page, problems } = await openSite(1_440);
    await page.goto("./", { waitUntil: "networkidle" });
    for (const [query, path, title] of [
      ["key-value", "guide/store.html", "The key-value store"],
      ["transaction", "guide/store.html", "The key-value store"],
      ["watch", "guide/watches.html", "Watches"],
      ["lock", "guide/locks.html", "Locks"],
      ["leader election", "guide/elections.html", "Leader election"],
      ["retry", "guide/failures.html", "Failures"],
      ["job crash", "guide/failures.html", "Failures"],
      ["backup", "guide/backups.html", "Backup"],
      ["fencing", "guide/fencing.html", "Fencing"],
      ["sqlFence", "api/quorate/fencing/sql/", "sqlFence"],
    ] as const) {
      await page.getByRole("button", { name: "Search" }).click();
      await page.locator("#localsearch-input").fill(query);
      await page.locator(`#localsearch-list > li:first-child > a[href^="${base}${path}"]`).click();
      await page.getByRole("heading", { level: 1, name: title }).waitFor();
    }
    expect(problems).toEqual([]);
  });

  it("finds the API entry of a method by the way that a program calls it", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const { page, problems } = await openSite(1_440);
    await page.goto("./", { waitUntil: "networkidle" });
    await page.getByRole("button", { name: "Search" }).click();
    const first = page.locator("#localsearch-list > li:first-child > a");
    for (const [query, entry] of [
      ["kv.delete", "KeyValueStore.html#delete"],
      ["kv.count()", "KeyValueStore.html#count"],
      ["cluster.kv.put()", "KeyValueStore.html#put"],
      ["deleteRange", "KeyValueStore.html#deleterange"],
      ["lock.run", "Lock.html#run"],
      ["queue.send", "Queue.html#send"],
      ["message.ack", "QueueMessage.html#ack"],
      ["tryAcquire", ".html#tryacquire"],
      ["cluster.close", "/Cluster.html#close"],
      ["election.lead", "Election.html#lead"],
      ["setLimits", "Cluster.html#setlimits"],
      ["cluster.lease.break", "LeaseStore.html#break"],
      ["checkSafety", "checkSafety.html#checksafety"],
      ["connect", "connect.html#connect"],
    ] as const) {
      await page.locator("#localsearch-input").fill(query);
      await expect
        .poll(() => first.getAttribute("href"), { message: query, timeout: 20_000 })
        .toMatch(new RegExp(`^${base}api/.*${entry}$`));
    }
    expect(problems).toEqual([]);
  });

  it.for(["light", "dark"] as const)(
    "draws legible %s diagrams on a phone",
    async (colorScheme, { skip }) => {
      if (missing !== undefined) skip(missing);
      const { page, problems } = await openSite(375);
      await page.emulateMedia({ colorScheme });
      const paths = [...pages].flatMap(([path, html]) => (html.includes('class="diagram"') ? path : []));
      expect(paths).toContain("guarantees.html");
      for (const path of paths) {
        await page.goto(path, { waitUntil: "networkidle" });
        for (const diagram of await page.locator(".diagram").all()) {
          const svg = diagram.locator("> svg");
          const naturalWidth = Number((await svg.getAttribute("viewBox"))?.split(" ")[2]);
          // Labels of 16 px must not shrink below 10 px.
          expect((await svg.boundingBox())!.width / naturalWidth, path).toBeGreaterThan(10 / 16);
        }
      }
      expect(problems).toEqual([]);
    },
  );

  it("fits the width of a phone", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const { page, problems } = await openSite(375);
    for (const path of [
      "./",
      "overview.html",
      "reference/options.html",
      "api/quorate/interfaces/Cluster.html",
    ]) {
      await page.goto(path, { waitUntil: "networkidle" });
      expect(await page.evaluate("document.documentElement.scrollWidth"), path).toBe(375);
    }
    expect(problems).toEqual([]);
  });

  it("shows every table on a phone without sideways scrolling", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const { page } = await openSite(375);
    // One page shows the tables of all pages, because loading each of them would take minutes.
    const tables = [...pages].flatMap(([path, html]) =>
      captures(html, /<table(.*?<\/table>)/gs).map((rest) => `<table title="${path}"${rest}`),
    );
    // The page's scripts would replace its content again.
    await page.route("**/*.js", (route) => route.abort());
    await page.goto("overview.html");
    const shown = await page.evaluate<{ path: string; fits: boolean }[]>(`(async () => {
      document.querySelector(".vp-doc").innerHTML = ${JSON.stringify(tables.join(""))};
      document.body.getBoundingClientRect(); // The layout starts to load the fonts.
      await document.fonts.ready;
      return [...document.querySelectorAll(".vp-doc table")]
        .map((table) => ({ path: table.title, fits: table.scrollWidth <= table.clientWidth }));
    })()`);
    expect(shown.length).toBeGreaterThan(50);
    expect(shown.filter(({ fits }) => !fits).map(({ path }) => path)).toEqual([]);
  });
});
