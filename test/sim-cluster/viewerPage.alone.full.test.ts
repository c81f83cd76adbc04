/** Opens the simulator's HTML viewer from a file in headless Chromium. The console must stay empty. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { RunRecorder, renderPage, simulate } from "@quorate/sim";
import { partitionSchedule } from "@quorate/sim/internal";
import { type BrowserContext, chromium, type Page } from "playwright-core";
import { describe, expect, it } from "vitest";
import type { RecordedStep, RunRecording } from "../../packages/sim-cluster/src/viewer/browser/recording.ts";
import { chromiumOptions } from "../harness/real/browser.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { rowCount } from "../harness/simulated/recordings.ts";

class OpenPage implements AsyncDisposable {
  readonly consoleOutput: string[] = [];
  readonly requests: string[] = [];
  openedMs = 0;
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-page-"));
  #context!: BrowserContext;
  page!: Page;

  static async of(recording: RunRecording, colorScheme: "light" | "dark"): Promise<OpenPage> {
    const open = new OpenPage();
    const file = join(open.#folder, "run.html");
    writeFileSync(file, renderPage(recording));
    open.#context = await chromium.launchPersistentContext(join(open.#folder, "profile"), {
      ...chromiumOptions,
      viewport: { width: 1_440, height: 860 },
      colorScheme,
    });
    open.page = await open.#context.newPage();
    open.page.on("console", (message) => open.consoleOutput.push(message.text()));
    open.page.on("pageerror", (error) => open.consoleOutput.push(error.message));
    open.page.on("request", (request) => open.requests.push(request.url()));
    const startedMs = performance.now();
    await open.page.goto(pathToFileURL(file).href);
    await open.page.waitForSelector("#timeline[data-messages]", { timeout: 30_000 });
    open.openedMs = performance.now() - startedMs;
    return open;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#context?.close();
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async text(selector: string): Promise<string> {
    return (await this.page.textContent(selector)) ?? "";
  }

  /** Waits for a new frame and returns the number of arrows in it. */
  async arrows(): Promise<number> {
    await this.page.evaluate(
      "new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))",
    );
    return Number(await this.page.getAttribute("#timeline", "data-messages"));
  }

  /** Presses a key, and returns the texts of the next frame, and the pairs of them whose glyphs overlap. */
  async labelsAfter(key: string): Promise<{ readonly texts: string[]; readonly overlaps: string[] }> {
    await this.page.evaluate(`(() => {
      const context = document.getElementById("timeline").getContext("2d");
      const real = CanvasRenderingContext2D.prototype;
      context.clearRect = (...box) => {
        window.boxes = [];
        real.clearRect.apply(context, box);
      };
      context.fillText = (text, x, y) => {
        const size = context.measureText(text);
        const left = x - size.actualBoundingBoxLeft;
        const right = x + size.actualBoundingBoxRight;
        boxes.push({ text, left, right, top: y - size.actualBoundingBoxAscent, bottom: y + size.actualBoundingBoxDescent });
        real.fillText.call(context, text, x, y);
      };
    })()`);
    await this.page.keyboard.press(key);
    await this.arrows();
    return (await this.page.evaluate(`({
      texts: boxes.map(({ text }) => text),
      overlaps: boxes.flatMap((a, at) => boxes.slice(0, at)
        .filter((b) => a.left < b.right && b.left < a.right && a.top + 1 < b.bottom && b.top + 1 < a.bottom)
        .map((b) => a.text + " over " + b.text)),
    })`)) as { texts: string[]; overlaps: string[] };
  }

  /** Returns the number of colours on a canvas and the fraction of non-empty pixels. */
  async pixels(id: string): Promise<{ readonly colors: number; readonly drawn: number }> {
    return (await this.page.evaluate(`(() => {
      const canvas = document.getElementById(${JSON.stringify(id)});
      const copy = new OffscreenCanvas(canvas.width, canvas.height);
      const context = copy.getContext("2d", { willReadFrequently: true });
      context.drawImage(canvas, 0, 0);
      const { data } = context.getImageData(0, 0, canvas.width, canvas.height);
      const words = new Uint32Array(data.buffer);
      return { colors: new Set(words).size, drawn: words.filter((word) => word >>> 24 > 0).length / words.length };
    })()`)) as { colors: number; drawn: number };
  }
}

async function longRun(): Promise<RunRecording> {
  const recorder = new RunRecorder();
  const { violations } = await simulate({ seed: 2, nodes: 5, durationMs: 40_000, recorder });
  expect(violations).toEqual([]);
  const recording = recorder.recording();
  expect(rowCount(recording)).toBeGreaterThan(20_000);
  return recording;
}

describe("the run viewer", () => {
  it("opens 20,000 events, draws, steps, filters and zooms in a real browser", async ({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
    const recording = await longRun();
    await using open = await OpenPage.of(recording, "light");
    const { page } = open;
    console.log(`${rowCount(recording)} events opened in ${open.openedMs.toFixed(0)} ms`);
    expect(open.openedMs).toBeLessThan(10_000);
    for (const canvas of ["timeline", "overview"]) {
      const { colors, drawn } = await open.pixels(canvas);
      expect(colors).toBeGreaterThan(8);
      expect(drawn).toBeGreaterThan(0.3);
    }

    const before = await open.text("#cursor-time");
    const place = await open.text("#event-place");
    for (let step = 0; step < 5; step += 1) await page.keyboard.press("ArrowRight");
    await open.arrows();
    expect(await open.text("#event-place")).not.toBe(place);
    for (let step = 0; step < 5; step += 1) await page.keyboard.press("ArrowLeft");
    await open.arrows();
    expect(await open.text("#cursor-time")).toBe(before);
    expect(await open.text("#event-place")).toBe(place);
    expect(await open.text("#state")).toContain("leader");

    await page.click("#whole");
    const shown = await open.arrows();
    await page.click("[data-shows=heartbeat]");
    expect(await open.arrows()).toBeGreaterThan(shown);
    await page.click("[data-shows=append]");
    await page.click("[data-shows=heartbeat]");
    expect(await open.arrows()).toBeLessThan(shown);
    expect(await page.getAttribute("[data-shows=append]", "aria-pressed")).toBe("false");
    await page.click("[data-shows=append]");
    expect(await open.arrows()).toBe(shown);

    await page.mouse.move(500, 300);
    await page.mouse.wheel(0, -3_000);
    expect(await open.arrows()).toBeLessThan(shown / 4);
    await page.mouse.down();
    await page.mouse.move(300, 300, { steps: 4 });
    await page.mouse.up();
    const { colors } = await open.pixels("timeline");
    expect(colors).toBeGreaterThan(8);
    expect(open.consoleOutput).toEqual([]);
    expect(open.requests.filter((url) => !url.startsWith("file:") && !url.startsWith("data:"))).toEqual([]);
  });

  it("opens on the whole run with a lane per replica, where no long step covers a call", async ({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
    const recorder = new RunRecorder();
    await simulate({ seed: 3, nodes: 3, durationMs: 200, recorder });
    const long = { startMs: 0, endMs: -1, site: "" };
    const short = { startMs: 30_000, endMs: 30_005, site: "billing.ts:14" };
    const steps: RecordedStep[] = [
      { ...long, process: "", kind: "fault", text: "has no lane" },
      { ...long, process: "b", kind: "paused", text: "PAUSED" },
      { ...long, process: "a", kind: "lease", text: "holds" },
      ...Array<RecordedStep>(5).fill({ ...long, process: "a", kind: "call", text: "lead()", outcome: "ok" }),
      { ...short, process: "a", kind: "remote", text: "<b>has</b>", outcome: "ok" },
    ];
    await using open = await OpenPage.of({ ...recorder.recording(), endMs: 60_000, steps }, "light");
    const { page } = open;
    const titles = new Set<string>();
    // In the whole run, 30 s is at this x coordinate.
    const x = 486;
    for (let y = 180; y < 700; y += 20) {
      await page.mouse.click(x, y);
      await open.arrows();
      for (const title of await page.locator("#event h3").allTextContents()) titles.add(title);
    }
    expect([...titles]).toEqual(["a: holds", "a: lead()", "a: <b>has</b>", "b: PAUSED"]);
    await page.keyboard.press("End");
    await page.keyboard.press("ArrowLeft");
    await open.arrows();
    expect(await open.text("#event")).toMatch(/billing\.ts:14.*30,000 ms.*after 5 ms/);
    expect(open.consoleOutput).toEqual([]);
  });

  it("opens on the story, with idle time collapsed and the replicas above the nodes", async ({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
    const recorder = new RunRecorder();
    await simulate({ seed: 3, nodes: 3, durationMs: 200, recorder });
    const call = { process: "a", kind: "remote", site: "relay.ts:7", outcome: "ok" } as const;
    const steps = [1_000, 1_010, 50_000].map((startMs, at) => ({
      ...call,
      startMs,
      endMs: startMs + 10,
      text: `<b>${at}`,
    }));
    const story = steps.map(({ startMs }, row) => ({ row, atMs: startMs }));
    await using open = await OpenPage.of({ ...recorder.recording(), endMs: 120_000, steps, story }, "light");
    const { page } = open;
    const selected = async (): Promise<string> => {
      await open.arrows();
      return (await page.locator("#story [aria-current=true] span").allTextContents()).join();
    };
    const clickAt = (x: number) => page.click("#timeline", { position: { x, y: 100 } }).then(selected);
    for (const [at, x] of [250, 440, 690].entries()) expect(await clickAt(x)).toBe(`<b>${at} relay.ts:7`);
    await page.click("#whole");
    expect(await clickAt(250)).toBe("");
    await page.click("#to-story");
    expect(await clickAt(250)).toBe("<b>0 relay.ts:7");
    await page.click("#story button:last-child");
    expect([await selected(), await open.text("#cursor-time")]).toEqual(["<b>2 relay.ts:7", "50,000 ms"]);
    expect(open.consoleOutput).toEqual([]);
  });

  it("lists the story with its leases and phases, and steps over a partition at once", async ({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
    const recorder = new RunRecorder();
    const sides = [
      ["n4", "n5"],
      ["n1", "n2", "n3"],
    ];
    await simulate({
      schedule: partitionSchedule(1, { sides, atMs: 2_000, healMs: 5_000 }, 8_000),
      recorder,
    });
    const recording = recorder.recording();
    await using open = await OpenPage.of(recording, "light");
    const { page } = open;
    const listed = await page.locator("#story span").allTextContents();
    expect(listed.map((text) => text.trim())).toEqual(recording.lines.map(({ text }) => text));
    const { texts } = await open.labelsAfter("0");
    expect(texts).toEqual(
      expect.arrayContaining(["l1 acquires lease x", "l1 loses lease x", "convergence phase"]),
    );

    await page.click("#story button:has-text('for 3000 ms')");
    await open.arrows();
    expect([await open.text("#event h3"), await open.text("#cursor-time")]).toEqual([
      "partition n4 n5 l1 | n1 n2 n3 l2 for 3000 ms",
      "2,000 ms",
    ]);
    for (const key of ["Shift+ArrowRight", "Shift+ArrowLeft", "Shift+ArrowLeft"]) {
      await page.keyboard.press(key);
      await open.arrows();
      expect((await open.text("#cursor-time")) === "2,000 ms").toBe(
        (await open.text("#event h3")).includes("|"),
      );
    }
    expect(await open.text("#story [aria-current=true]")).toContain("l1 acquires lease x");
    expect(open.consoleOutput).toEqual([]);
  });

  it.for(["partitions", "network", "pauses"] as const)(
    "draws no label over another at any zoom, with the profile %s",
    async (profile, { skip }) => {
      const missing = missingRequirement(["chromium"], false);
      if (missing !== undefined) skip(missing);
      const recorder = new RunRecorder();
      await simulate({ seed: 7, nodes: 5, profile, recorder });
      const violation = { atMs: 7_000, invariant: "election safety", message: "" };
      await using open = await OpenPage.of({ ...recorder.recording(), violations: [violation] }, "light");
      for (const key of ["0", "+", "+", "+", "+", "+"]) {
        const { overlaps, texts } = await open.labelsAfter(key);
        expect(overlaps).toEqual([]);
        expect(texts).toEqual(expect.arrayContaining(["n1", expect.stringContaining("election safety")]));
      }
    },
  );

  it("opens at the violation in dark mode and escapes its message", async ({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
    const recorder = new RunRecorder();
    await simulate({ seed: 3, nodes: 3, durationMs: 2_000, recorder });
    const recording = recorder.recording();
    const message = "<img src=x onerror=alert(1)> both lead term 2";
    const violations = [{ atMs: recording.endMs, invariant: "election safety", message }];
    await using open = await OpenPage.of({ ...recording, violations }, "dark");
    expect(await open.text("#event")).toContain(message);
    expect(await open.text("#verdict")).toBe("election safety was violated");
    await open.page.keyboard.press("Home");
    await open.arrows();
    expect(await open.text("#cursor-time")).toBe("0 ms");
    await open.page.keyboard.press("v");
    await open.arrows();
    expect(await open.text("#event h3")).toBe("Violation: election safety");
    expect((await open.pixels("timeline")).colors).toBeGreaterThan(8);
    expect(open.consoleOutput).toEqual([]);
  });
});
