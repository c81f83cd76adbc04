/** Generates the API reference from the docstrings in the emitted declarations. */
import { readFileSync } from "node:fs";
import { Application, Comment, Converter, ReflectionKind } from "typedoc";
import { distributed } from "../scripts/bundlePackage.js";
import { pagesFolder, root, writePage } from "./pages.js";

const entryPoints = distributed.flatMap((folder) => {
  const manifest = JSON.parse(readFileSync(`${root}packages/${folder}/package.json`, "utf8"));
  return Object.entries(manifest.exports)
    .filter(([subpath]) => !/^\.\/(internal|package\.json)/.test(subpath))
    .map(([subpath, { types }]) => ({
      name: manifest.name + subpath.slice(1),
      file: folder + types.slice(1),
    }));
});

const options = {
  entryPoints: entryPoints.map(({ file }) => `${root}packages/${file}`),
  tsconfig: `${root}site/tsconfig.reference.json`,
  plugin: ["typedoc-plugin-markdown", "typedoc-plugin-missing-exports"],
  out: `${pagesFolder}/api`,
  placeInternalsInOwningModule: true,
  name: "API",
  readme: "none",
  entryFileName: "index",
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  externalPattern: ["**/node_modules/**"],
  excludeScopesInPaths: true,
  sortEntryPoints: false,
  sort: ["kind", "source-order"],
  groupOrder: [
    "Functions",
    "Classes",
    "Interfaces",
    "Type Aliases",
    "Variables",
    "Constructors",
    "Properties",
    "*",
  ],
  hidePageHeader: true,
  hideBreadcrumbs: true,
  sanitizeComments: true,
  expandObjects: true,
  expandParameters: true,
  indexFormat: "table",
  parametersFormat: "table",
  typeDeclarationFormat: "table",
  pageTitleTemplates: { member: "{name}", module: "{name}" },
};

const introduction = `# API reference

This reference is generated from the docstrings. Start with [\`connect()\`](quorate/functions/connect.md) or
[\`join()\`](quorate/functions/join.md). Both provide a [\`Cluster\`](quorate/interfaces/Cluster.md).
`;

const unexportedNote = "*This type appears in the API, but you cannot import it by name.*";

/** Reads the exports, and the types that they mention. Only exports appear in the lists of an entry point. */
async function convert(app) {
  const membersOf = ({ children }) => children.flatMap((module) => module.children);
  const exported = [];
  // The priority makes this run before the plugin adds the types that are not exported.
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => exported.push(...membersOf(project)), 2e9);
  const project = await app.convert();
  if (project === undefined) throw new Error("TypeDoc could not read the declarations. Run `pnpm build`.");

  const ids = new Set(exported.map(({ id }) => id));
  const json = membersOf(app.serializer.projectToObject(project, root)).filter(({ id }) => ids.has(id));
  const mentioned = new Set(JSON.stringify(json).match(/(?<="target":)\d+/g));
  const unexported = new Set(membersOf(project).filter(({ id }) => !ids.has(id)));
  for (const module of project.children) {
    for (const group of module.groups) {
      group.children = group.children
        .filter(({ id }) => ids.has(id))
        .sort((a, b) => a.name.localeCompare(b.name, "en"));
    }
    module.groups = module.groups.filter(({ children }) => children.length > 0);
  }
  const types = ReflectionKind.Interface | ReflectionKind.TypeAlias;
  for (const member of unexported) {
    if (!member.kindOf(types) || !mentioned.has(String(member.id))) project.removeReflection(member);
  }
  return { project, unexported };
}

/** Removes the sections that only repeat the signature above them, or name a base type. */
function withoutRepetition(page) {
  return page
    .replace(/^#+ (Type )?Parameters\n\n(?!.*Description)(\|.*\n)+\n?/gm, "")
    .replace(/^#+ (Inherited from|Overrides|Implementation of)\n\n.*\n\n?/gm, "")
    .replace(/^#+ Returns\n\n.*\n(\n(?=#|\*\*\*)|(?![\s\S]))/gm, "")
    .replace(/^(#+ Call Signature|\*\*\*)\n\n/gm, "");
}

/** The docstring of an entry point starts with a paragraph that gives its purpose. */
function purposeOf({ name, comment }) {
  if (comment === undefined) throw new Error(`The entry point ${name} has no docstring with @module.`);
  return Comment.combineDisplayParts(comment.getShortSummary(true)).replaceAll("\n", " ");
}

/** Returns the names of a cluster's properties by their types, such as `kv` for `KeyValueStore`. */
function clusterPropertiesOf(project) {
  const properties = project
    .getChildByName(["quorate", "NodeCluster"])
    .getChildrenByKind(ReflectionKind.Property);
  return Object.fromEntries(properties.map(({ name, type }) => [type.name, name]));
}

/** Writes the pages. Returns a sidebar for each entry point, and a cluster's properties for the search. */
export async function writeReference() {
  const app = await Application.bootstrapWithPlugins(options);
  const { project, unexported } = await convert(app);
  const modules = entryPoints.map(({ name, file }) =>
    Object.assign(project.getChildByName([file.replace(/(\/index)?\.d\.ts$/, "")]), { name }),
  );

  const links = new Map();
  app.renderer.on("endPage", (page) => {
    links.set(page.model, { text: page.model.name, link: `/api/${page.url}` });
    // VitePress mistakes a link to the page of the type `Index` for a link to its folder.
    page.contents = withoutRepetition(page.contents).replace(/\bIndex\.md\b/g, "Index.html");
    if (unexported.has(page.model)) page.contents = page.contents.replace("\n", `\n\n${unexportedNote}\n`);
  });
  await app.generateOutputs(project);
  if (app.logger.hasErrors()) throw new Error("TypeDoc could not write the API reference.");

  const overview = {
    text: "API reference",
    link: "/api/index.md",
    items: modules.map((module) => links.get(module)),
  };
  const rows = modules.map(
    (module) => `| [\`${module.name}\`](${links.get(module).link}) | ${purposeOf(module)} |`,
  );
  writePage("api/index.md", [introduction, "| Entry point | Purpose |", "|---|---|", ...rows].join("\n"));

  const sidebars = { "/api/": [overview] };
  for (const module of modules) {
    // A name that two entry points export has its page in the first one.
    const groups = module.groups
      .map(({ title, children }) => ({
        text: title,
        items: children.flatMap((each) => links.get(each) ?? []),
      }))
      .filter(({ items }) => items.length > 0)
      .map((group) => ({ ...group, collapsed: group.items.length > 12 }));
    sidebars[links.get(module).link.replace("index.md", "")] = [overview, ...groups];
  }
  return { sidebars, properties: clusterPropertiesOf(project) };
}
