/** Draws a `mermaid` block in the browser, as a code host does. Only a page with a diagram loads the library. */
import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, watchEffect } from "vue";

let drawn = 0;

async function draw(source, isDark) {
  const { default: mermaid } = await import("mermaid");
  // The size of each box depends on the font.
  await document.fonts.ready;
  const { fontFamily } = getComputedStyle(document.body);
  const theme = isDark ? "dark" : "neutral";
  mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true, theme, fontFamily });
  drawn += 1;
  return (await mermaid.render(`diagram-${drawn}`, source)).svg;
}

export const Diagram = defineComponent({
  props: { source: String },
  setup(props) {
    const { isDark } = useData();
    const svg = ref("");
    const failure = ref();
    onMounted(() =>
      watchEffect(async () => {
        try {
          svg.value = await draw(decodeURIComponent(props.source), isDark.value);
        } catch (error) {
          failure.value = `Cannot draw the diagram. ${error.message}`;
        }
      }),
    );
    return () =>
      failure.value
        ? h("pre", { class: "diagram" }, failure.value)
        : h("div", { class: "diagram", innerHTML: svg.value });
  },
});
