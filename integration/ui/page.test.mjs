// Opens the page about kvnet's calls in a real browser and uses it as a newcomer
// would: at the server's own address, and behind a proxy that serves it below a path.
//
// KVNET_URL and KVNET_PROXY_URL say where these are (see integration/api/live),
// CHROMIUM which browser is used, and PICTURES where the screenshots go.
import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { chromium } from 'playwright-core';
import { Docs } from './docs.mjs';

const pictures = process.env.PICTURES || mkdtempSync(join(tmpdir(), 'kvnet-ui-'));
let browser;

before(async () => {
  browser = await chromium.launch({
    executablePath: process.env.CHROMIUM || '/usr/bin/chromium',
    args: process.getuid() === 0 ? ['--no-sandbox'] : [],
  });
});

after(async () => {
  await browser?.close();
  console.log(`Pictures of the page are in ${pictures}`);
});

// integration/api/examples_test.go says why no example can prevent these.
const unavoidableWarning = /writes by Mm5 are only acknowledged|the node is not connected, so it keeps its rules/;

// This test is the first, because the examples need an empty server.
test('every example succeeds, from the top of the page to its bottom', { timeout: 900_000 }, async () => {
  assert.ok(process.env.KVNET_URL, 'KVNET_URL must be set');
  const docs = await Docs.open(browser, process.env.KVNET_URL, (picture) => join(pictures, `example-${picture}.png`));
  await docs.authorize('onos', 'rocks');
  const pictured = ['createNetwork', 'createRouter', 'createLoadBalancer'];
  const blanks = [];
  for (const [i, description] of (await docs.descriptions()).entries()) {
    await docs.choose(description);
    await docs.picture(`description-${i + 1}`);
    const { paths } = await docs.page.evaluate(() => JSON.parse(window.ui.specSelectors.specStr()));
    const described = Object.values(paths).flatMap(Object.values);
    let shown = 0;
    for await (const id of docs.operations()) {
      shown++;
      if (id === 'streamEvents') continue;
      const { body, blank } = await docs.prepare(id);
      const example = described.find((o) => o.operationId === id).parameters?.find((p) => p.in === 'body')?.schema.example;
      assert.equal(body, JSON.stringify(example, null, 2), `the body of ${id}, in the order of its example`);
      if (blank) {
        blanks.push(id);
        continue;
      }
      if (pictured.includes(id)) await docs.pictureOf(id, `${id}-before`);
      const response = await docs.execute(id);
      assert.ok(response.status >= 200 && response.status < 300, `${id}: ${response.status} ${response.body}`);
      assert.deepEqual(response.warnings.filter((w) => !unavoidableWarning.test(w)), [], id);
      if (pictured.includes(id)) await docs.pictureOf(id, `${id}-after`);
    }
    assert.equal(shown, described.length);
  }
  assert.deepEqual(blanks, [
    'deleteNetwork', 'mm5RouterStatus', 'deleteNode', 'deleteAPIConfig', 'capture', 'drainGateway', 'undrainGateway', 'removeMember',
  ]);
  assert.deepEqual(docs.faults, [], 'errors in the browser, or requests to other hosts');
  await docs.close();
});

const places = [
  { name: 'at the server', base: process.env.KVNET_URL, id: 'net-1', balancer: 'web-1', vip: '10.10.0.200' },
  { name: 'behind a proxy', base: process.env.KVNET_PROXY_URL, id: 'net-2', balancer: 'web-2', vip: '10.10.0.202' },
];

for (const { name, base, id, balancer, vip } of places) {
  test(name, { timeout: 600_000 }, async (t) => {
    assert.ok(base, 'KVNET_URL and KVNET_PROXY_URL must be set');
    const docs = await Docs.open(browser, base, (picture) => join(pictures, `${name.replaceAll(' ', '-')}-${picture}.png`));

    await t.test('every call of every description is shown', async () => {
      const titles = [];
      for (const description of await docs.descriptions()) {
        await docs.choose(description);
        titles.push(await docs.title());
        const calls = await docs.openEveryCall();
        assert.ok(calls >= 9, `${description} shows ${calls} calls`);
        await docs.picture(`description-${titles.length}`);
      }
      assert.deepEqual(titles, ['KubeVirt Networking API', 'KubeVirt Node API', 'kvnet API']);
      assert.deepEqual(await docs.descriptions(), titles, 'the menu has other names than the introductions');
    });

    await t.test('without a password the answer is 401, and the browser asks nothing', async () => {
      await docs.choose((await docs.descriptions())[0]);
      docs.expectError(/401/);
      assert.equal((await docs.tryOut('listNetworks')).status, 401);
    });

    await t.test('with one, calls work', async () => {
      await docs.authorize('onos', 'rocks');
      const created = await docs.tryOut('createNetwork', { body: { networkId: id, name: id } });
      assert.equal(created.status, 201);
      await docs.picture('network-created');
      const list = await docs.tryOut('listNetworks');
      assert.equal(list.status, 200);
      assert.match(list.body, new RegExp(`"networkId": "${id}"`));
      assert.equal(list.url, `${base}/onos/kubevirtnetworking/network`);
      assert.equal((await docs.tryOut('getNetwork', { parameters: { id } })).status, 200);
      await docs.picture('network-read');
    });

    await t.test('the password holds for the other descriptions, too', async () => {
      await docs.choose((await docs.descriptions())[2]);
      assert.equal((await docs.tryOut('createLoadBalancer', { body: { name: balancer, vip } })).status, 201);
      const read = await docs.tryOut('getLoadBalancer', { parameters: { key: balancer } });
      assert.equal(read.status, 200);
      assert.equal(JSON.parse(read.body).vip, vip);
      await docs.picture('balancer-read');
      await docs.choose((await docs.descriptions())[1]);
      assert.equal((await docs.tryOut('nodeState', { parameters: { hostname: 'worker-1' } })).status, 200);
    });

    await t.test('rules are listed without a filter, and the endless stream can not be tried', async () => {
      await docs.choose((await docs.descriptions())[2]);
      assert.equal((await docs.tryOut('listFlows')).url, `${base}/kvnet/v1/flows`);
      const traced = await docs.tryOut('trace', { parameters: { from: 'outside' } });
      assert.match(traced.body, /no gateway accepts it/);
      await docs.picture('trace');
      const stream = docs.page.locator('#operations-inspection-streamEvents');
      await stream.locator('.opblock-summary-control').click();
      await stream.locator('.responses-inner').waitFor();
      assert.equal(await stream.locator('.try-out__btn').count(), 0);
      await docs.picture('stream');
    });

    await t.test('the model of a body shows no internals of the page', async () => {
      const call = docs.operation('createRouter');
      await call.locator('.opblock-summary-control').click();
      await call.locator('[data-name=model]').first().click();
      await call.getByText('enableSnat').first().waitFor();
      await docs.pictureOf('createRouter', 'model');
      assert.doesNotMatch(await call.textContent(), /OrderedMap|List \[/);
    });

    await t.test('routers and load balancers are listed where they are created', async () => {
      assert.equal((await docs.tryOut('listExampleRouters')).status, 200);
      assert.match((await docs.tryOut('listExampleLoadBalancers')).body, new RegExp(balancer));
    });

    await t.test('the address of the server leads to the page', async () => {
      assert.equal((await fetch(`${base}/`)).url, `${base}/onos/v1/docs/`);
    });

    await t.test('the password is forgotten with the page', async () => {
      await docs.reload();
      docs.expectError(/401/);
      await docs.choose((await docs.descriptions())[1]);
      assert.equal((await docs.tryOut('nodeState', { parameters: { hostname: 'worker-1' } })).status, 401);
    });

    assert.deepEqual(docs.faults, [], 'errors in the browser, or requests to other hosts');
    await docs.close();
  });
}
