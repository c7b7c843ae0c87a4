// Uses the status page with 60 and with 10,000 ports, against one server and real switches.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createBulk, createShop, createSixty, eventually, labURL } from './lab.mjs';
import { launch, StatusPage } from './status.mjs';

let browser, status, page;

before(async () => {
  await createShop();
  browser = await launch();
  status = await StatusPage.open(browser, labURL);
  page = status.page;
  await status.signIn();
  await status.sees('Live', page.locator('header'));
});

after(() => browser?.close());

/** Runs in the browser. It returns the names of the boxes at the ends of each line, and the names that are cut off. */
function readTopology() {
  const boxes = [...document.querySelectorAll('.vertex')];
  const boxAt = ({ x, y }) => boxes.find((b) => Math.abs(x - b.offsetLeft - b.offsetWidth / 2) <= b.offsetWidth / 2 + 1 &&
    Math.abs(y - b.offsetTop - b.offsetHeight / 2) <= b.offsetHeight / 2 + 1)?.querySelector('strong span').textContent;
  return {
    lines: [...document.querySelectorAll('.graph > svg path')].map((p) => [0, p.getTotalLength()].map((at) => boxAt(p.getPointAtLength(at))).join(' > ')),
    cut: [...document.querySelectorAll('.vertex.port span')].filter((s) => s.scrollWidth > s.clientWidth).map((s) => s.textContent),
    overflow: document.documentElement.scrollHeight - innerHeight,
  };
}

test('60 VMs in four networks fit one screen, each with a line to its network', async () => {
  await createSixty();
  await status.go('#/topology?namespace=acme');
  await page.locator('.vertex.port').nth(59).waitFor();
  await status.picture('topology-sixty');
  await eventually(async () => {
    const { lines, cut, overflow } = await page.evaluate(readTopology);
    assert.deepEqual({ cut, overflow }, { cut: [], overflow: 0 });
    assert.equal(lines.filter((line) => /^acme\/(.+) > \1-\d+$/.test(line)).length, 60);
    assert.equal(lines.filter((line) => /^(.+)-lb > \1-[1278]$/.test(line)).length, 8);
  });
});

test('with 10,000 ports every view stays small', async (t) => {
  await createBulk();
  for (const [name, hash, text] of [
    ['objects', '#/search?kind=port', '1–50 of 10,066'], ['search', '#/search?q=10.100.39.25', 'vm-39-25'],
    ['topology-router', '#/topology?router=bulk/edge', '28 more'], ['topology-network', '#/topology?network=bulk/net-7', '154 more'],
    ['network', '#/network/bulk/net-7', 'and 230 more'], ['router', '#/router/bulk/edge', 'conntrack zone'],
    ['events', '#/events', 'Older'], ['port', '#/port/fa:16:3e:01:07:0a', 'OpenFlow rules'],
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
  await page.getByRole('link', { name: '154 more VM ports' }).click();
  await page.getByRole('link', { name: 'Next' }).click();
  await status.sees('51–100 of 250');
  assert.deepEqual(status.faults, []);
});
