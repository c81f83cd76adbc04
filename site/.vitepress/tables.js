/** How many characters fit across a phone, and how many of them the padding of a column takes. */
const phoneCharacters = 36;
const paddingCharacters = 2;

const textOf = (inline) => inline.children.map(({ content }) => content).join("");
const longestWordOf = ({ text }) => Math.max(...text.split(/\s/).map((word) => word.length));

/** Returns the columns of the table that opens at `start`. Each has its heading, and then its other cells. */
function columnsAt(tokens, start) {
  const columns = [];
  let column = 0;
  for (let at = start; tokens[at].type !== "table_close"; at += 1) {
    const token = tokens[at];
    if (token.type === "tr_open") column = 0;
    if (token.type === "th_open" || token.type === "td_open") {
      columns[column] ??= [];
      columns[column].push({ token, text: textOf(tokens[at + 1]) });
      column += 1;
    }
  }
  return columns;
}

/** If a table is too wide for a phone, gives each cell its column's heading. The theme then stacks the cells. */
export function labelWideTables({ tokens }) {
  for (const [at, { type }] of tokens.entries()) {
    if (type !== "table_open") continue;
    const columns = columnsAt(tokens, at);
    const widths = columns.map((cells) => Math.max(...cells.map(longestWordOf)) + paddingCharacters);
    if (widths.reduce((sum, width) => sum + width) <= phoneCharacters) continue;
    for (const [heading, ...cells] of columns) {
      for (const { token } of cells) token.attrSet("data-label", heading.text);
    }
  }
}
