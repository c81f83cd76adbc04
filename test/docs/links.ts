/** Finds the links to the repository's files, and checks them. */
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { cached } from "@quorate/base";
import { filesBelow, type RepoFile, root } from "../tidy/repoFiles.ts";

interface Link {
  /** The file that contains the link. */
  readonly place: string;
  /** Relative to the repository's root. */
  readonly target: string;
  readonly anchor: string | undefined;
}

const withoutCode = (markdown: string): string => markdown.replace(/^ *```.*?^ *```/gms, "");

/** Returns the anchor that code hosts and the site give to a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, "")
    .replaceAll(" ", "-");
}

function linksOfPage({ path, text }: RepoFile): Link[] {
  const links = withoutCode(text).matchAll(/\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)/g);
  return [...links].map(([, file, anchor]) => ({
    place: path,
    target: file ? posix.join(path, "..", file) : path,
    anchor,
  }));
}

/**
 * Other files name a page by its path from the root. A quoted heading can come before it, or an anchor after it. A path
 * with a line number is a place in a past release.
 */
function linksOfSource({ path, text }: RepoFile): Link[] {
  const links = text.matchAll(/(?:"([^"\n]+)" in )?\b((?:docs|deploy)\/[\w/-]+\.md)(?!:\d)(?:#([\w-]+))?/g);
  return [...links].map(([, heading, target, anchor]) => ({
    place: path,
    target: target as string,
    anchor: heading === undefined ? anchor : anchorOf(heading),
  }));
}

export function localLinks(): Link[] {
  return filesBelow(root).flatMap((file) => (file.path.endsWith(".md") ? linksOfPage : linksOfSource)(file));
}

const anchorsByPage = new Map<string, readonly string[]>();

function anchorsOfPage(path: string): readonly string[] {
  return (withoutCode(readFileSync(path, "utf8")).match(/(?<=^#+ ).*/gm) ?? []).map(anchorOf);
}

export function resolves({ target, anchor }: Link): boolean {
  const path = join(root, target);
  if (!existsSync(path)) return false;
  if (anchor === undefined || !target.endsWith(".md")) return true;
  return cached(anchorsByPage, path, () => anchorsOfPage(path)).includes(anchor);
}
