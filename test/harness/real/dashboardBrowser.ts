/** Gives each test its own Chromium pages. If QUORATE_TEST_SCREENSHOTS names a folder, saves screenshots there. */
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, expect, onTestFinished } from "vitest";
import { chromiumOptions } from "./browser.ts";
import { missingRequirement } from "./requirements.ts";

export const polling = { timeout: 20_000 };
export const desktop = { width: 1_280, height: 800 };
export const phone = { width: 390, height: 844 };

export interface DashboardPage {
  readonly page: Page;
  button(name: string): Locator;
  card(name: string): Locator;
  readonly alarms: Locator;
  readonly notices: Locator;
  signIn(token: string | undefined): Promise<void>;
  screenshot(name: string): Promise<void>;
}

export function shows(where: Locator, text: string | RegExp): Promise<void> {
  return expect.poll(async () => (await where.allInnerTexts()).join(), polling).toMatch(text);
}

/** Returns a function that opens a page. The test fails if the page throws, or violates its content security policy. */
export function dashboardBrowser(): (url: string, options?: BrowserContextOptions) => Promise<DashboardPage> {
  const missing = missingRequirement(["chromium"], false);
  let browser: Browser;
  beforeAll(async () => {
    if (missing === undefined) browser = await chromium.launch(chromiumOptions);
  });
  beforeEach(({ skip }) => skip(missing !== undefined, missing));
  afterAll(() => browser?.close());
  return async (url, options) => {
    const page = await browser.newPage({ viewport: desktop, ...options });
    const problems: string[] = [];
    onTestFinished(async () => {
      await page.close();
      expect(problems).toEqual([]);
    });
    page.setDefaultTimeout(polling.timeout);
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => {
      // Requests to a stopped node fail, and so do those that the user may not make.
      if (!/^Failed to load resource|No 'Access-Control/.test(message.text())) problems.push(message.text());
    });
    await page.goto(url.replace(/^ws/, "http"));
    return partsOf(page);
  };
}

function partsOf(page: Page): DashboardPage {
  const folder = process.env.QUORATE_TEST_SCREENSHOTS;
  return {
    page,
    button: (name) => page.getByRole("button", { name, exact: true }),
    card: (name) => page.locator(`[aria-label="${name}"]`),
    alarms: page.locator(".alarms"),
    notices: page.getByRole("status"),
    async signIn(token = "") {
      await page.getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
    },
    async screenshot(name) {
      if (folder !== undefined) await page.screenshot({ path: `${folder}/${name}.png` });
    },
  };
}
