/** Draws a `mermaid` block in the browser, as a code host does. Only a page with a diagram loads the library. */
import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, watchEffect } from "vue";

let drawn = 0;

async function draw(source, isDark) {
  const { default: mermaid } = await import("mermaid");
  // The size of each box depends on the font.
  await document.fonts.ready;
  const { fontFamily } = getComputedStyle(document.body);
  mermaid.initialize({ startOnLoad: false, theme: isDark ? "dark" : "neutral", fontFamily });
  drawn += 1;
  return (await mermaid.render(`diagram-${drawn}`, source)).svg;
}

export const Diagram = defineComponent({
  props: { source: String },
  setup(props) {
    const { isDark } = useData();
    const svg = ref("");
    onMounted(() =>
      watchEffect(async () => {
        svg.value = await draw(decodeURIComponent(props.source), isDark.value);
      }),
    );
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
});
