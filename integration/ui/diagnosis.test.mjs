// Diagnoses faults with the status page, against three servers and real switches. Each test can run alone.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, afterEach, before, beforeEach, test } from 'node:test';
import { promisify } from 'node:util';
import { act, create, createShop, eventually, group, labURL, network, nodesComplete, read, remove, replace, router } from './lab.mjs';
import { launch, StatusPage } from './status.mjs';

const phone = { width: 360, height: 800 };
let browser, status, page;

before(async () => {
  await createShop();
  browser = await launch();
});

beforeEach(async () => {
  status = await StatusPage.open(browser, labURL);
  page = status.page;
  await status.signIn();
  await status.sees('Live', page.locator('header'));
});

afterEach(async () => {
  await page.close();
  assert.deepEqual(status.faults, []);
});

after(() => browser?.close());

const heading = (name) => page.getByRole('heading', { name, exact: true }).waitFor();
const link = (name, within = page.locator('main')) => within.getByRole('link', { name, exact: true }).first();
const vertex = (name) => page.locator('.vertex').filter({ has: page.getByText(name, { exact: true }) });
const result = (name) => page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) });
const showsTexts = (locator, want) => eventually(async () => assert.deepEqual(await locator.allTextContents(), want));
const kvnet = (...args) => promisify(execFile)(process.env.UI_LAB_BINARY, args, { env: { KVNET_URL: labURL, KVNET_PASSWORD: 'rocks' } });

/** Creates an object for the rest of a test. */
async function createFor(t, kind, key, object) {
  await create(kind, object);
  t.after(() => remove(kind, key));
}

/** Creates a port, and starts its VM on w1. The network's prefix must be the address's /24. */
async function startVM(t, name, networkId, ip, securityGroups) {
  const mac = `fa:16:3e:${ip.split('.').slice(1).map((n) => Number(n).toString(16).padStart(2, '0')).join(':')}`;
  await create('port', { vmName: name, networkId, macAddress: mac, ipAddress: ip, securityGroups });
  await act('w1/vms', { interface: name, mac, address: `${ip}/24`, gateway: ip.replace(/\d+$/, '1') });
  t.after(() => remove('port', mac));
  return mac;
}

async function pictureOnPhone(name) {
  const desktop = page.viewportSize();
  await page.setViewportSize(phone);
  await status.picture(`phone-${name}`);
  assert.deepEqual(await status.clippedTexts(), [], `${name} clips text`);
  await page.setViewportSize(desktop);
}

test('a trace goes to the object that was chosen, although another has its name', async (t) => {
  await create('network', network('guest/app', 300, '10.3.0'));
  await create('router', router('guest/edge', 14, ['guest/app']));
  await startVM(t, 'guest-1', 'guest/app', '10.3.0.11', ['shop/web']);
  t.after(async () => {
    await remove('router', 'guest/edge');
    await remove('network', 'guest/app');
  });
  await status.go('#/floating-ip/shop/www');
  await link('Trace to here').click();
  await page.getByLabel('From').fill('guest-1');
  await page.keyboard.press('Enter');
  await status.sees('> 172.16.0.150:80', status.region('Packet'));
  await heading('The rules let the packet and its reply pass');
  await status.picture('trace-floating-ip');

  const to = page.getByRole('combobox', { name: 'To', exact: true });
  await to.fill('www');
  await eventually(async () => assert.deepEqual(await page.locator('#to-suggestions option').evaluateAll((all) => all.map((o) => o.value)),
    ['loadbalancer:shop/www', 'floating-ip:shop/www']));
  await to.fill('loadbalancer:shop/www');
  await page.keyboard.press('Enter');
  await status.sees('> 10.1.0.5:80', status.region('Packet'));
  await status.go('#/trace?from=guest-1&to=shop/www&tcp=80');
  await status.sees('write floating-ip:shop/www', status.region('Notes'));
});

test('a ping of a router ends at the router, and can be traced again', async () => {
  for (const address of ['10.1.0.1', '10.2.0.1']) {
    await status.go(`#/trace?from=web-1&to=${address}`);
    await showsTexts(page.locator('.hop.ok strong:has(.icon.router)'), ['router shop/edge']);
    await status.sees(`replies from ${address}`);
  }
  await status.picture('trace-router');
  await page.evaluate(() => document.querySelector('.verdict').classList.add('former'));
  await page.getByRole('button', { name: 'Trace' }).click();
  await page.locator('.verdict:not(.former)').waitFor();
});

test('findings are current soon after the server has stalled', async () => {
  await status.go('#/events');
  await page.evaluate(() => { // a long wait never ends, and the test moves the clock
    const [now, setTimer] = [performance.now.bind(performance), setTimeout];
    window.skipped = 0;
    performance.now = () => now() + window.skipped;
    window.setTimeout = (callback, delay) => (delay >= 30_000 ? 0 : setTimer(callback, delay));
  });
  await page.route('**/kvnet/v1/check', async (route) => {
    await page.evaluate(() => { window.skipped += 50_000; });
    const findings = [{ severity: 'problem', check: 'node', subject: 'node w1', found: 'it was down', cure: 'start it' }];
    await route.fulfill({ json: { time: new Date().toISOString(), findings } });
  }, { times: 1 });
  await status.go('#/');
  await status.sees('it was down');
  await replace('security-group', 'shop/db', group('shop/db', 22, 2222));
  await page.getByText('it was down').waitFor({ state: 'detached' });
});

test('an object has the same state in all views', async (t) => {
  const unplugged = await startVM(t, 'unplugged', 'shop/back', '10.2.0.31', ['shop/db']);
  const groupless = await startVM(t, 'groupless', 'shop/back', '10.2.0.32', ['shop/absent']);
  await act('vms/unplugged/link-down');
  const rules = [{ protocol: 'TCP', portRangeMin: 22, portRangeMax: 22 }];
  await createFor(t, 'loadbalancer', 'shop/gap', { name: 'shop/gap', networkId: 'shop/back', vip: '10.2.0.5', members: ['10.2.0.11', '10.2.0.99'], rules });
  await create('network', network('shop/island', 102, '10.4.0'));
  await createFor(t, 'loadbalancer', 'shop/cut-off', { name: 'shop/cut-off', networkId: 'shop/island', vip: '10.4.0.5', members: ['10.4.0.11'], rules });
  t.after(() => remove('network', 'shop/island'));
  const faults = [
    ['port', unplugged, 'unplugged', 'problem', 'its link is down'],
    ['port', groupless, 'groupless', 'problem', 'shop/absent: it does not exist'],
    ['loadbalancer', 'shop/gap', 'shop/gap', 'warning', '10.2.0.99'],
    ['loadbalancer', 'shop/cut-off', 'shop/cut-off', 'problem', 'router'],
  ];
  const findingWith = (severity, text) => status.region('Findings').locator('.finding').filter({ has: page.locator(`.badge.${severity}`), hasText: text });

  // The overview comes last, because the other views must not depend on a recent check.
  for (const [kind, key, name, severity, text] of faults) {
    await status.go('#/search');
    await status.sees(text, result(name).filter({ has: page.locator(`.badge.${severity}`) }));
    await status.go('#/topology?namespace=shop');
    await status.sees(text, vertex(name).and(page.locator(`.${severity}`)));
    await status.go(`#/${kind}/${key}`);
    await findingWith(severity, text).first().waitFor();
    await status.picture(`state-${name.replace('shop/', '')}`);
  }
  await pictureOnPhone('object');
  await status.go('#/topology?namespace=shop');
  await status.picture('state-topology');
  await status.go('#/');
  await status.loaded();
  await eventually(async () => {
    await page.locator('main details').evaluateAll((all) => all.forEach((details) => { details.open = true; }));
    for (const [kind, key, name, severity, text] of faults) {
      const targets = await findingWith(severity, text).getByRole('link').evaluateAll((all) => all.map((a) => decodeURIComponent(a.hash)));
      assert.ok(targets.includes(`#/${kind}/${key}`), `no ${severity} links to ${name}`);
    }
  });
  await status.picture('state-overview');
  await pictureOnPhone('overview');

  await status.go('#/search');
  await status.picture('state-objects');
  await page.setViewportSize(phone);
  const reason = await result('groupless').locator('.reason').boundingBox();
  assert.ok(reason.x + reason.width <= phone.width && reason.width > phone.width / 2, 'the warning is not readable on a phone');
  await status.picture('phone-objects');
});

test('a router that loses its way out shows that in every view, and nobody opens the overview', async (t) => {
  const whole = router('shop/edge', 10, ['shop/front', 'shop/back']);
  t.after(() => replace('router', 'shop/edge', whole));
  await status.go('#/router/shop/edge');
  await page.route('**/kvnet/v1/check', (route) => route.abort());
  await replace('router', 'shop/edge', { ...whole, external: undefined, peerRouter: undefined });
  await status.sees('external', status.region('Findings'));
  await status.go('#/floating-ip/shop/admin');
  await status.sees('external', status.region('Findings'));
  await status.go('#/search');
  await result('shop/edge').locator('.badge.problem').waitFor();
  await status.go('#/topology?namespace=shop');
  await vertex('shop/edge').and(page.locator('.problem')).waitFor();
  await status.picture('topology-no-way-out');
});

test('the topology marks a floating IP that does not work, in the box of its VM', async (t) => {
  const working = { id: 'shop/admin', routerName: 'shop/edge', networkName: 'outside', floatingIp: '172.16.0.151', fixedIp: '10.2.0.20', vmName: 'admin' };
  await status.go('#/floating-ip/shop/admin');
  await link('admin', status.region('Status')).waitFor();
  await createFor(t, 'network', 'elsewhere', { ...network('elsewhere', 70, '172.17.0'), type: 'VLAN', dedicatedBridge: undefined, mtu: 1500, physicalNetwork: 'external' });
  await replace('floating-ip', 'shop/admin', { ...working, networkName: 'elsewhere', floatingIp: '172.17.0.151' });
  await status.go('#/topology?namespace=shop');
  await vertex('admin').locator('.floating.problem').waitFor();
  await status.picture('topology-floating-ip');
  await replace('floating-ip', 'shop/admin', working);
  await vertex('admin').locator('.floating:not(.problem)').waitFor();
});

test('a router can be traced from its page', async () => {
  await status.go('#/router/shop/edge');
  await link('Trace to here').click();
  await page.getByLabel('From').fill('web-1');
  await page.getByRole('button', { name: 'Trace' }).click();
  await status.sees('replies from 10.1.0.1');
});

test('an update keeps the focus on the second of two equal links', async () => {
  const position = await page.evaluate(async () => {
    const { h, update } = await import('./dom.js');
    const links = () => [h('a', { href: '#/' }, 'same'), h('a', { href: '#/' }, 'same')];
    const parent = document.body.appendChild(h('p', {}, links()));
    parent.lastChild.focus();
    update(parent, links());
    return [...parent.children].indexOf(document.activeElement);
  });
  assert.equal(position, 1);
});

test('ArrowDown right after typing goes to the first result, and Back restores the search field', async () => {
  const field = page.getByRole('searchbox');
  await field.fill('db-1');
  await page.keyboard.press('ArrowDown');
  await page.locator('a.result:focus', { hasText: 'db-1' }).waitFor();
  await field.focus();
  await page.goBack();
  await eventually(async () => assert.equal(await field.inputValue(), ''));
});

test('a name that two ports have offers both', async (t) => {
  const macs = [await startVM(t, 'twin-a', 'shop/back', '10.2.0.41', ['shop/db']), await startVM(t, 'twin-b', 'shop/front', '10.1.0.41', ['shop/db'])];
  await replace('port', macs[0], { vmName: 'twin', networkId: 'shop/back', macAddress: macs[0], ipAddress: '10.2.0.41', securityGroups: ['shop/db'] });
  await replace('port', macs[1], { vmName: 'twin', networkId: 'shop/front', macAddress: macs[1], ipAddress: '10.1.0.41', securityGroups: ['shop/db'] });
  await status.go('#/port/twin');
  for (const address of ['10.2.0.41', '10.1.0.41']) await status.sees(address);
});

test('no view clips text on a phone', async () => {
  const views = ['', 'search', 'topology?namespace=shop', 'events', 'top', 'router/shop/edge', 'network/shop/front', 'port/web-1', 'node/w1',
    'loadbalancer/shop/www', 'floating-ip/shop/admin', 'security-group/shop/web', 'trace?from=web-1&to=router:shop/edge'];
  for (const view of views) {
    await status.go(`#/${view}`);
    await pictureOnPhone(`view-${view.split(/[/?]/)[0] || 'overview'}`);
  }
});

test('a steady rate is shown as steady, although the counters of rules lag', async () => {
  const [bytesPerMillisecond, lag, interval] = [250, 500, 2_650];
  const traffic = await read('/kvnet/v1/traffic/router/shop%2Fedge');
  let time = 0;
  await page.route('**/kvnet/v1/traffic/router/*', (route) => {
    time += interval;
    const sent = { bytes: bytesPerMillisecond * (time - (time % lag)), packets: 0 };
    return route.fulfill({ json: { ...traffic, time: new Date(time).toISOString(), sent } });
  });
  await status.go('#/router/shop/edge');
  await eventually(() => assert.ok(time >= 8 * interval));
  const tile = await page.getByRole('group', { name: 'To the external network' }).textContent();
  const shown = [...tile.matchAll(/([\d.]+) Mbit\/s/g)].map(([, rate]) => Number(rate));
  assert.ok(shown.length === 2 && shown.every((rate) => Math.abs(rate - 2) < 0.11), `the rate and the peak are ${shown} Mbit/s`);
});

test('the busiest VM comes first, and so does the one with the most drops', async () => {
  const first = status.region('Busiest').locator('tbody tr').first();
  await link('Traffic', page.locator('header')).click();
  await eventually(async () => {
    for (const to of ['10.1.0.11:80', '10.1.0.12:80', '10.1.0.13:80']) for (let i = 0; i < 10; i++) await act('connect', { from: 'db-2', to });
    assert.match(await first.textContent(), /^shop\/db-2[\d.]+ kbit\/s/);
  });
  await status.picture('top');
  await pictureOnPhone('top');
  await link('Drops').click();
  await eventually(async () => {
    await assert.rejects(act('connect', { from: 'web-1', to: '10.2.0.11:80' }));
    assert.match(await first.textContent(), /^shop\/db-1.*security group, ingress/);
  });
  await link('Routers').click();
  await status.sees('Routed');
  await link('shop/edge').click();
  await heading('shop/edge');
});

test('a waiting peering says why on both routers, and links to the peer', async (t) => {
  for (const [i, team] of ['asking', 'asked'].entries()) {
    const peerings = i === 0 ? [{ router: 'asked/edge', key: '4f9c27d1', cidrs: ['10.61.0.0/16'] }] : [];
    await create('network', network(`${team}/app`, 600 + i, `10.6${i}.0`));
    await createFor(t, 'router', `${team}/edge`, { ...router(`${team}/edge`, 30 + i, [`${team}/app`]), peerings });
    t.after(() => remove('network', `${team}/app`));
  }
  await status.go('#/topology?router=asked/edge');
  await status.sees('is Waiting', vertex('asked/edge'));
  await status.sees('is Waiting', vertex('asking/edge'));
  assert.ok(await vertex('asking/edge').locator('.why').evaluate((e) => e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight), 'the text is cut');
  await status.picture('peering-asked');
  await vertex('asking/edge').click();
  await status.sees('router asked/edge has no entry for asking/edge', status.region('Findings'));
  await status.picture('peering-asking');
  await link('asked/edge', status.region('Findings')).click();
  await status.sees('peering requested by', status.region('Status'));
  await link('asking/edge', status.region('Status')).click();
  await heading('asking/edge');
});

test('the search field finds everything, and Back returns to the same place', async () => {
  await page.getByRole('link', { name: /^Routers \d/ }).click();
  await page.getByRole('searchbox').fill('web-2');
  await result('web-2').waitFor();
  await page.getByRole('searchbox').fill('172.16.0.151');
  await result('admin').waitFor();

  await page.setViewportSize({ width: 1366, height: 300 });
  await link('Objects', page.locator('header')).click();
  await link('w2').scrollIntoViewIfNeeded();
  const position = await page.evaluate(() => scrollY);
  assert.ok(position > 0);
  await link('w2').click();
  await status.region('Status').waitFor();
  await page.goBack();
  await eventually(async () => assert.equal(await page.evaluate(() => scrollY), position));
});

test('a group is shown with its name', async (t) => {
  const name = 'ssh-admins (sg-77)';
  await create('security-group', { ...group('sg-77', 22), name: 'ssh-admins' });
  const mac = await startVM(t, 'bastion', 'shop/back', '10.2.0.33', ['sg-77']);
  t.after(() => remove('security-group', 'sg-77'));
  await status.go('#/trace?from=admin&to=bastion&tcp=22');
  await status.sees(`security group ${name} allows it`);
  await status.go('#/trace?from=admin&to=bastion&tcp=23');
  await status.sees(`no rule of security group ${name}`);
  await status.go('#/search?q=ssh-admins');
  await result(name).waitFor();
  await status.go(`#/port/${mac}`);
  await link(name, status.region('Security rules')).waitFor();
  await link(name, status.region('Spec')).click();
  await heading(name);
  await link('bastion', status.region('Status')).click();
  await heading('bastion');
});

test('the page of a VM has its name and its traffic, and follows it to another network', async (t) => {
  await status.go('#/port/web-2');
  await status.sees('Sent by the VM');
  await eventually(async () => assert.equal(await page.title(), 'VM port web-2 · kvnet'));

  const port = { vmName: 'mover', networkId: 'shop/back', macAddress: 'fa:16:3e:00:02:40', ipAddress: '10.2.0.40' };
  await createFor(t, 'port', port.macAddress, port);
  await status.go(`#/port/${port.macAddress}`);
  await link('Topology').waitFor();
  await replace('port', port.macAddress, { ...port, networkId: 'shop/front', ipAddress: '10.1.0.40' });
  await status.sees('10.1.0.40', status.region('Spec'));
  await link('Topology').click();
  await heading('Topology of network shop/front');
});

test('an object named .. has a page', async () => {
  await create('router', { name: '..', mac: 'fa:00:00:00:00:40', internal: [] });
  await status.go('#/search?kind=router');
  await link('..').click();
  await status.sees('fa:00:00:00:00:40', status.region('Spec'));
  await status.sees('To the external network', status.region('Traffic'));
});

test('the status page and Swagger UI link to each other, also behind a proxy', async (t) => {
  const { members: [{ name }] } = await read('/kvnet/v1/members');
  const proxied = await StatusPage.open(browser, `${labURL}/servers/${name}`);
  t.after(() => proxied.page.close());
  await link('Swagger UI', proxied.page.locator('body')).waitFor();
  await proxied.signIn();
  const [docs] = await Promise.all([proxied.page.waitForEvent('popup'), link('API', proxied.page.locator('header')).click()]);
  await docs.getByRole('link', { name: 'Status page' }).click();
  await docs.getByLabel('User').waitFor();
  assert.equal(docs.url(), `${labURL}/servers/${name}/ui/`);
  assert.deepEqual(proxied.faults, []);
});

test('the verdict of a trace names a node that is cut off', async (t) => {
  await act('w2/unplug');
  t.after(async () => {
    await act('w2/plug');
    await nodesComplete();
  });
  await status.sees(/^node w2: .*no OpenFlow response/, status.region('Findings'));
  assert.match((await kvnet('trace', '--from', 'web-1', '--to', 'web-2', '--tcp', '80')).stdout, /Result: .*node w2 on the path is unreachable/);
  await status.go('#/trace?from=web-1&to=web-2&tcp=80');
  await status.sees('node w2 is unreachable', page.locator('.verdict.problem'));
  await status.picture('trace-unreachable');
  await pictureOnPhone('trace');
  await status.go('#/search?q=web-2');
  await status.sees('node w2', result('web-2').filter({ has: page.locator('.badge.problem') }));
  await status.go('#/node/w2');
  await link('VM shop/web-2', status.region('Findings')).waitFor();
});

test('an open page follows a change of leader', async (t) => {
  const { members } = await read('/kvnet/v1/members');
  const [leader, follower] = [members.find((m) => m.leader).name, members.find((m) => !m.leader).name];
  const open = await StatusPage.open(browser, `${labURL}/servers/${follower}`);
  t.after(() => open.page.close());
  await open.signIn();
  const server = (text) => open.region('Servers').getByRole('row').filter({ has: open.page.getByRole('cell', { name: text, exact: true }) });
  await open.sees(leader, server('leader'));
  await act(`${leader}/kill`);
  t.after(() => act(`${leader}/start`));
  await open.sees('failed', server(leader));
  await server('leader').filter({ hasNotText: leader }).waitFor();
  await open.sees(`server ${leader}`, open.region('Findings'));
  await open.picture('new-leader');
  await open.go('#/port/web-1');
  await open.sees('installed', open.region('OpenFlow rules'));
  await open.sees(/\d k?bit\/s/, open.region('Traffic').locator('strong'));
  assert.equal(open.loads, 1);
  assert.deepEqual(open.faults, []);
});
