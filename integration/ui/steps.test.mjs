// Steps of Go tests whose labs have Kubernetes or agents. Package integration/internal/browser runs one at a time.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { labURL } from './lab.mjs';
import { launch, StatusPage } from './status.mjs';

let browser, status, page;

before(async () => {
  browser = await launch();
  status = await StatusPage.open(browser, labURL);
  page = status.page;
  await status.signIn();
  await status.sees('Live', page.locator('header'));
});

afterEach(() => assert.deepEqual(status.faults, []));

after(() => browser?.close());

const vertex = (name) => page.locator('.vertex').filter({ has: page.getByText(name, { exact: true }) });

test('blue waits for red', async () => {
  await status.sees('kubectl edit router.kvnet.io edge -n red', status.region('Findings'));
  await status.go('#/topology');
  await page.getByLabel('Router or namespace').selectOption('namespace blue');
  await vertex('blue/neighbour').waitFor();
  await status.sees('is Waiting', vertex('blue/edge'));
  assert.equal(await vertex('red/vm').count(), 0, 'the topology has a VM of another namespace');
  await status.picture('teams-waiting');
  await vertex('red/edge').click();
  await status.sees('From Kubernetes, Router.kvnet.io red/edge');
  await status.sees('peering requested by', status.region('Status'));
  await status.picture('teams-asked');
});

test('blue and red are peers', async () => {
  await status.go('#/topology?namespace=blue');
  await page.locator('.graph path.peering.Active').waitFor({ state: 'attached' });
  await vertex('blue/vm').click(); // red has a VM of that name too
  await page.getByRole('link', { name: 'Trace from here' }).click();
  await page.getByRole('combobox', { name: 'To', exact: true }).fill('vm');
  await page.locator('#to-suggestions option[value="red/vm"]').waitFor({ state: 'attached' });
  await page.getByRole('combobox', { name: 'To', exact: true }).fill('red/vm');
  await page.keyboard.press('Enter');
  await status.sees('The rules let the packet and its reply pass');
  await status.sees('VM red/vm', page.locator('.hop.ok'));
  await status.picture('teams-trace');
});

test('an agent has reported a denied connection', async () => {
  await status.go('#/search?kind=port&q=10.10.0.11');
  await page.locator('a.result').first().click();
  const row = status.region('Denied and audited connections').getByRole('row').filter({ hasText: 'udp/4444' });
  for (const text of ['deny', 'from 10.10.0.12', 'No security group allows it']) await status.sees(text, row);
  await status.picture('denied-connections');
});
