/** Launch options for Debian's Chromium: headless, and without background network traffic. */
const flags = [
  "--headless",
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export const chromiumOptions: { executablePath: string; args: string[] } = {
  executablePath: "/usr/bin/chromium",
  args: flags,
};
