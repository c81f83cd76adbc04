/** The dashboard's page and static files, and the origins that the page may call. */
import { readFile } from "node:fs/promises";
import { extname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { bundledError } from "@quorate/base";
import { reportedMembers } from "@quorate/kv";
import type { HttpRequest, HttpResponse } from "@quorate/transport";
import type { AssembledNode } from "../assembleNode.ts";

type Self = Pick<AssembledNode, "raft" | "node">;

/**
 * Returns the HTTP origins of the members. Omits origins that a content security policy cannot express, such as IPv6
 * addresses. The returned origins need no escaping in HTML.
 */
function memberOrigins(self: Self): readonly { id: string; origin: string }[] {
  return reportedMembers({ status: self.raft.status(), address: self.node.address, configuredPeers: {} })
    .map(({ id, endpoint }) => ({ id, origin: URL.parse(endpoint.replace(/^ws/, "http"))?.origin ?? "" }))
    .filter(({ origin }) => /^https?:\/\/[a-z\d.-]+(:\d+)?$/.test(origin));
}

export function isMemberOrigin(self: Self, origin: string): boolean {
  const numeric = origin.replace("http://localhost:", "http://127.0.0.1:");
  return memberOrigins(self).some((member) => member.origin === origin || member.origin === numeric);
}

/**
 * Returns the HTML page. If the request came through a proxy or a tunnel, the page omits the addresses of the other
 * members. Those members would reject requests from the origin of the proxy or tunnel. The page's links are relative,
 * because a proxy may add a prefix to the path.
 */
export function pageResponse(self: Self, { headers: { host }, path }: HttpRequest): HttpResponse {
  const folder = path.endsWith("/") ? "" : "ui/";
  const isDirect = ["http", "https"].some((scheme) => isMemberOrigin(self, `${scheme}://${host}`));
  const others = memberOrigins(self)
    .filter(({ id }) => isDirect && id !== self.node.id)
    .map(({ origin }) => origin);
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    ["connect-src 'self'", ...others.map((origin) => `${origin}/ui/api/`)].join(" "),
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ];
  return {
    status: 200,
    contentType: "text/html; charset=utf-8",
    headers: { "content-security-policy": policy.join("; ") },
    body: `<!doctype html>
<html lang="en" data-members="${others.join(" ")}">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Quorate</title>
<link rel="icon" href="${folder}icon.svg">
<link rel="stylesheet" href="${folder}app.css">
<script type="module" src="${folder}app.js"></script>
<body><noscript>The dashboard requires JavaScript.</noscript></body>
</html>
`,
  };
}

const contentTypes: Readonly<Record<string, string>> = {
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
};
const assets = new Map<string, Promise<HttpResponse>>();

/** The caller must check that `path` matches a known route, because `path` is used as a file path. */
export function assetResponse(path: string): Promise<HttpResponse> {
  const asset =
    assets.get(path) ??
    readAsset(path).catch((cause: unknown) => {
      assets.delete(path);
      throw bundledError("the files of the dashboard", cause);
    });
  assets.set(path, asset);
  return asset;
}

async function readAsset(path: string): Promise<HttpResponse> {
  // This module is always two folders below the package root: in the sources, in the compiled output and in the CLI
  // bundle.
  const body = await readFile(resolve(fileURLToPath(import.meta.url), `../../../dist${path}`), "utf8");
  return { status: 200, contentType: `${contentTypes[extname(path)]}; charset=utf-8`, body };
}
