/** The jepsen-lite report in a real browser, opened from its file. */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { analyze } from "@quorate/jepsen-lite/analysis";
import type { History } from "@quorate/jepsen-lite/history";
import { chromium, type Page } from "playwright-core";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { chromiumOptions } from "../harness/real/browser.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { fault, historyOf, observe, op, validRun } from "./histories.ts";

const viewport = { width: 1_280, height: 720 };

/** Opens the report, and checks that it loads nothing else and logs no error. */
async function openReport(history: History): Promise<Page> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-report-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  await analyze(history, directory);
  const browser = await chromium.launch(chromiumOptions);
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ viewport });
  const activity: string[] = [];
  page.on("console", (message) => activity.push(message.text()));
  page.on("request", (request) => activity.push(request.url()));
  const url = pathToFileURL(join(directory, "report.html")).href;
  await page.goto(url);
  expect(activity).toEqual([url]);
  return page;
}

describe("the jepsen-lite report", () => {
  beforeEach(({ skip }) => {
    const missing = missingRequirement(["chromium"], false);
    if (missing !== undefined) skip(missing);
  });

  it("draws a valid run of ten minutes and zooms in on one minute", async () => {
    const hold = observe(100, "lease-valid", { token: 7, from: 100, until: 2_000 });
    const page = await openReport(historyOf(validRun(600_000), hold));
    expect(await page.textContent("h1")).toBe("Valid: all 8 checks passed");
    expect(await page.locator(".violation").count()).toBe(0);
    const lanes = page.locator("#timeline > svg").first().locator("[aria-label='y-axis tick label'] text");
    expect(await lanes.allTextContents()).toEqual([
      "kill-leader",
      "Raft leader n1",
      "Raft leader n2",
      "lock held by c1",
    ]);
    expect(await page.locator("#timeline > [aria-label=Latency] circle").count()).toBeGreaterThan(200);
    const line = await page
      .locator("#timeline > [aria-label=Throughput] [aria-label=line]")
      .last()
      .boundingBox();
    expect(line?.height).toBeGreaterThan(50);

    await page.getByText("Zoom in: 0 to 60 s").click();
    const band = await page.locator("details[open] [aria-label=Latency] rect").boundingBox();
    // The fault lasts 2 of 60 seconds, on an axis of 900 pixels.
    expect(band?.width).toBeCloseTo(30, 0);
    expect(band?.height).toBeGreaterThan(150);
  });

  it("shows a violation without scrolling, and escapes text from the history", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    const hostile = { ...fault(0, 9_000), nemesis: markup, targets: [markup], effect: markup };
    const page = await openReport(historyOf(validRun(), op(980, "read", [0, 900]), hostile));
    expect(await page.textContent("h1")).toBe("Invalid: 1 of 8 checks failed");
    expect(await page.textContent(".violation .message")).toContain('"read → 900" on register 0 is stale');
    for (const element of [page.getByText("read → 900 (illegal)"), page.locator(".violation tr.bad")]) {
      const { x, y, width, height } = (await element.boundingBox())!;
      expect(x + width).toBeLessThan(viewport.width);
      expect(y + height).toBeLessThan(viewport.height);
    }
    expect(await page.textContent("#faults")).toContain(markup);
    expect(await page.locator("img").count()).toBe(0);
  });
});
