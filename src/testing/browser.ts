// Debian's Chromium, for tests of the dashboard. e2e/setup.sh installs it.
// Guarantees: every page records its uncaught errors, its violations of the content security policy and its requests to
// other hosts.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import axe from 'axe-core';
import { chromium, type Page } from 'playwright-core';
import { startsRealPart } from './real-parts.ts';
import { patienceMs, waitFor } from './scratch.ts';

export interface Browser {
  /** A page with its own cookies. With a link of `createLoginLink`, it has logged in and shows the overview. */
  open(link?: string): Promise<Page>;
  /** What the pages have recorded; a test ends by asserting that there is nothing. */
  faults: string[];
  close(): Promise<void>;
}

/** `named`: a host name that the test uses. */
export async function startBrowser(named?: { host: string; address: string }): Promise<Browser> {
  startsRealPart('Chromium');
  // Passkeys need a page without an error of its certificate, so the flag is used instead of Playwright's option.
  const args = ['--ignore-certificate-errors', '--disable-gpu'];
  if (named) args.push(`--host-resolver-rules=MAP ${named.host} ${named.address}`);
  const browser = await chromium.launch({
    executablePath: join(import.meta.dirname, 'chromium.pl'),
    args,
    timeout: patienceMs,
  });
  const faults: string[] = [];
  const open = async (link?: string): Promise<Page> => {
    const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, reducedMotion: 'reduce' });
    const page = await context.newPage();
    page.setDefaultTimeout(patienceMs);
    page.on('pageerror', (error) => faults.push(error.stack ?? error.message));
    page.on(
      'console',
      (message) => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()),
    );
    page.on('request', (request) => {
      if (new URL(request.url()).hostname === named?.host) return;
      if (!request.isNavigationRequest() && !/^https?:\/\/(127\.|localhost[:/])/.test(request.url()))
        faults.push(`a request to ${request.url()}`);
    });
    if (link === undefined) return page;
    await page.goto(link);
    await page.getByRole('heading', { name: 'Overview' }).waitFor();
    return page;
  };
  return { open, faults, close: () => browser.close() };
}

// axe takes many turns of the page's event loop, and misjudges an element that a live update removes between two.
// A preview that is being updated is dimmed, so it lacks contrast.
const runAxe = `(async () => {
  let hasChanged = document.querySelector('[aria-busy=true]') !== null;
  const observer = new MutationObserver(() => (hasChanged = true));
  observer.observe(document.body, { subtree: true, childList: true, attributeFilter: ['aria-busy'] });
  const { violations } = await axe.run({ preload: false, resultTypes: ['violations'] });
  observer.disconnect();
  return { violations, hasChanged };
})()`;

/** Fails if axe finds a serious or critical fault in the page as it is now. */
export async function checkAccessible(page: Page): Promise<void> {
  await page.evaluate(axe.source);
  const serious = await waitFor('a check of a page that does not change meanwhile', async () => {
    const { violations, hasChanged } = await page.evaluate<axe.AxeResults & { hasChanged: boolean }>(runAxe);
    const found = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    return found.length === 0 || !hasChanged ? found : undefined;
  });
  assert.deepEqual(
    serious.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`)),
    [],
  );
}

/** Fails if the page, once it has loaded, is wider than a phone. The window keeps that size. */
export async function checkFitsPhone(page: Page): Promise<void> {
  await page.setViewportSize({ width: 375, height: 740 });
  await page.locator('main .card, main .form').first().waitFor();
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 375, page.url());
}

/** With `UPDATE=1`, writes docs/images/NAME.png. */
export async function updateScreenshot(page: Page, name: string): Promise<void> {
  if (process.env['UPDATE'] !== '1') return;
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  await page.screenshot({ path: join(import.meta.dirname, '../../docs/images', `${name}.png`) });
}

const looks = {
  light: { colorScheme: 'light', width: 1280 },
  dark: { colorScheme: 'dark', width: 1280 },
  phone: { colorScheme: 'light', width: 375 },
} as const;

/** Saves the page as it is now, light, dark and on a phone, as .work/pages/NAME-LOOK.png. */
export async function savePictures(page: Page, name: string): Promise<void> {
  const size = page.viewportSize();
  const file = name.replaceAll(/\W+/g, '-').replaceAll(/^-|-$/g, '') || 'overview';
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  const fullPage = (await page.getByRole('dialog').count()) === 0;
  for (const [look, { colorScheme, width }] of Object.entries(looks)) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    // A chart is drawn again in the frame after such a change.
    await page.evaluate('new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))');
    await page.screenshot({ path: join(import.meta.dirname, '../../.work/pages', `${file}-${look}.png`), fullPage });
  }
  if (size) await page.setViewportSize(size);
}
