// Takes the README's picture of the status page. `make picture` runs it.
import { createShop, labURL } from './lab.mjs';
import { launch, StatusPage } from './status.mjs';

await createShop();
const browser = await launch();
try {
  const status = await StatusPage.open(browser, labURL, { viewport: { width: 1320, height: 400 }, deviceScaleFactor: 1.5 });
  await status.signIn();
  await status.go('#/topology?namespace=shop');
  await status.page.locator('path.member.UP').nth(2).waitFor({ state: 'attached' });
  await status.loaded();
  await status.page.screenshot({ path: process.argv[2], fullPage: true });
} finally {
  await browser.close();
}
