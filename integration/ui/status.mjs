// Opens the status page in Chromium, and records what no user should meet.
import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chromium } from 'playwright-core';
import { patience } from './lab.mjs';

export const pictures = process.env.PICTURES || join(tmpdir(), `kvnet-ui-${crypto.randomUUID()}`);

export const launch = () => chromium.launch({
  executablePath: process.env.CHROMIUM || '/usr/bin/chromium',
  args: process.getuid() === 0 ? ['--no-sandbox'] : [],
});

export class StatusPage {
  /** Script errors, violations of the content security policy, dialogs, writes and requests to other hosts. */
  faults = [];
  /** How often the document was loaded. */
  loads = 0;

  static async open(browser, base, options = {}) {
    const status = new StatusPage();
    const page = await browser.newPage({ viewport: { width: 1366, height: 768 }, ...options });
    status.page = page;
    page.setDefaultTimeout(patience);
    page.on('load', () => status.loads++);
    page.on('pageerror', (error) => status.faults.push(error.message));
    page.on('dialog', (dialog) => status.faults.push(`dialog: ${dialog.message()}`));
    page.on('console', (message) => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) status.faults.push(message.text());
    });
    page.on('request', (request) => {
      if (request.method() !== 'GET' || !request.url().startsWith(`${base}/`)) status.faults.push(`${request.method()} ${request.url()}`);
    });
    await page.goto(`${base}/ui`);
    return status;
  }

  async signIn(password = 'guest') {
    await this.page.getByLabel('User').fill('guest');
    await this.page.getByLabel('Password', { exact: true }).fill(password);
    await this.page.keyboard.press('Enter');
  }

  /** Goes to a view without loading the document again. */
  async go(hash) {
    await this.page.evaluate((target) => location.hash === target || new Promise((resolve) => {
      addEventListener('hashchange', () => resolve(), { once: true });
      location.hash = target;
    }), hash);
  }

  region(name) {
    return this.page.getByRole('region', { name, exact: true });
  }

  /** Waits until a text is visible in the view. */
  sees(text, within = this.page.locator('main')) {
    return within.getByText(text).filter({ visible: true }).first().waitFor();
  }

  /** Saves pictures of the view, dark and light. */
  async picture(name) {
    await this.loaded();
    for (const colorScheme of ['dark', 'light']) {
      await this.page.emulateMedia({ colorScheme });
      await this.page.screenshot({ path: join(pictures, `${name}-${colorScheme}.png`), fullPage: true });
    }
    assert.ok(await this.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than the window`);
  }

  /** Returns the texts that lie outside the window or a box around them, and to which nothing scrolls. */
  clippedTexts() {
    return this.page.evaluate(() => {
      const clipped = [];
      const walker = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
      for (let text = walker.nextNode(); text; text = walker.nextNode()) {
        if (!text.data.trim() || !text.parentElement.checkVisibility() || text.parentElement.closest('title, option')) continue;
        const range = document.createRange();
        range.selectNode(text);
        const { right } = range.getBoundingClientRect();
        let box = text.parentElement;
        while (box.parentElement && getComputedStyle(box).overflowX === 'visible') box = box.parentElement;
        const { overflowX, textOverflow } = getComputedStyle(box);
        const isReachable = ['auto', 'scroll'].includes(overflowX) || textOverflow === 'ellipsis';
        if (!isReachable && right > Math.min(box.getBoundingClientRect().right, innerWidth) + 1) clipped.push(text.data);
      }
      return clipped;
    });
  }

  /** Waits until every part of the view has loaded. */
  loaded() {
    return this.page.locator('[aria-busy]').first().waitFor({ state: 'detached' });
  }
}
