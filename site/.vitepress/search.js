/** The options of MiniSearch. The browser gets the source text of each function, without its scope. */

/** Ranks guides above all other pages, and the start of a page above its sections. */
const boostDocument = (id, _term, { titles }) => (id.includes("/guide/") ? 3 : 1) * (titles.length ? 1 : 3);

/**
 * Ranks first a guide that has the query in its title, then a section whose heading is the query, and then the API
 * entry that the query names. This is a filter that keeps every result, because no other hook sees the whole query.
 */
function promoteNamed(result) {
  const { id, title, titles, queryTerms, match } = result;
  const isIn = (field, term) => match[term]?.includes(field);
  const formsOf = (term) => [term, `${term}s`, `${term}es`, term.replace(/y$/, "ies")];
  if (id.includes("/guide/") && titles.length === 0) {
    if (queryTerms.every((term) => formsOf(term).some((form) => isIn("title", form)))) result.score *= 1e9;
  } else if (id.includes("/guide/")) {
    if (formsOf(queryTerms.join(" ")).includes(title.toLowerCase())) result.score *= 1e7;
  } else if (id.includes("/api/") && title.includes("()")) {
    const name = title.split("(")[0].toLowerCase();
    const others = queryTerms.filter((term) => term !== name);
    if (queryTerms.includes(name) && others.every((term) => isIn("receiver", term))) {
      // The exact name of a type counts most, so `cluster.close` finds Cluster before SharedCluster.
      result.score *= others.some((term) => isIn("titles", term)) ? 1e6 : 1e3;
    }
  }
  return true;
}

/** `properties` gives the property of a cluster that has each type, such as `kv` for `KeyValueStore`. */
export function miniSearchOptions(properties) {
  /** Returns the words that can precede a method in a call, such as `message` for `QueueMessage`. */
  function receiverOf({ id, title, titles: [page = ""] }) {
    if (!id.includes("/api/") || !title.includes("()")) return undefined;
    // The title of a page includes the type's parameters.
    const [type] = page.split(/\W/);
    return ["cluster", type, type.split(/(?=[A-Z])/).at(-1), properties[type] ?? ""].join(" ");
  }
  return {
    options: {
      fields: ["title", "titles", "text", "receiver"],
      // Only the build calls this function.
      extractField: (section, field) => (field === "receiver" ? receiverOf(section) : section[field]),
    },
    searchOptions: { combineWith: "AND", boostDocument, filter: promoteNamed },
  };
}
