// Uses the status page with 10,000 ports, against one server and real switches.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createBulk, createShop, labURL } from './lab.mjs';
import { launch, StatusPage } from './status.mjs';

test('with 10,000 ports every view stays small', async (t) => {
  await createShop();
  await createBulk();
  const browser = await launch();
  t.after(() => browser.close());
  const status = await StatusPage.open(browser, labURL);
  const { page } = status;
  await status.signIn();
  await status.sees('Live', page.locator('header'));
  for (const [name, hash, text] of [
    ['objects', '#/search?kind=port', '1–50 of 10,006'], ['search', '#/search?q=10.100.39.25', 'vm-39-25'],
    ['topology-router', '#/topology?router=bulk/edge', '28 more networks'], ['topology-network', '#/topology?network=bulk/net-7', '240 more VM ports'],
    ['network', '#/network/bulk/net-7', 'and 230 more'], ['router', '#/router/bulk/edge', 'conntrack zone'],
    ['trace', '#/trace?from=vm-0-10&to=vm-1-20&tcp=22', 'VM vm-0-10'], ['overview', '#/', 'These are the findings'],
  ]) {
    const began = Date.now();
    await status.go(hash);
    await status.sees(text);
    const elements = await page.locator('main *').count();
    t.diagnostic(`${name}: ${Date.now() - began} ms, ${elements} elements`);
    assert.ok(elements < 2000, `${name} has ${elements} elements`);
    await status.picture(`large-${name}`);
  }
  await status.go('#/topology?network=bulk/net-7');
  await page.getByRole('link', { name: '240 more VM ports' }).click();
  await page.getByRole('link', { name: 'Next' }).click();
  await status.sees('51–100 of 250');
  assert.deepEqual(status.faults, []);
});
