// Uses the status page in Chromium, as a viewer, against three servers and real switches. The tests
// build on each other. They save a picture of every view, light and dark, in PICTURES.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { act, create, createShop, eventually, group, labURL, network, nodesComplete, read, remove, replace, router } from './lab.mjs';
import { launch, pictures, StatusPage } from './status.mjs';

let browser, status, page;

before(async () => {
  browser = await launch();
  status = await StatusPage.open(browser, labURL);
  page = status.page;
});

afterEach(() => assert.deepEqual(status.faults.splice(0), []));

after(async () => {
  await browser?.close();
  console.log(`Pictures of the status page are in ${pictures}`);
});

const row = (card, name) => status.region(card).getByRole('row').filter({ has: page.getByRole('cell', { name, exact: true }) });
const vertex = (name) => page.locator('.vertex').filter({ has: page.getByText(name, { exact: true }) });
const heading = (name) => page.getByRole('heading', { name, exact: true }).waitFor();
const showsTexts = (locator, want) => eventually(async () => assert.deepEqual(await locator.allTextContents(), want));

test('a wrong password is refused, and a viewer gets in', async () => {
  await status.signIn('wrong');
  await status.sees('wrong user name or password', page.getByRole('alert'));
  await status.picture('sign-in');
  await status.signIn();
  await status.sees('Live', page.locator('header'));
  assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length + document.cookie.length), 0, 'the password was stored');
});

test('every view says that nothing is stored', async () => {
  for (const [name, hash, text] of [
    ['overview', '#/', 'There are no nodes'], ['topology', '#/topology', 'no networks to draw'], ['search', '#/search', 'Nothing is stored yet'],
    ['trace', '#/trace', 'Choose a source'], ['events', '#/events?kind=port', 'No events'],
    ['object', '#/router/r1', 'there is no router "r1"'], ['unknown', '#/%', 'no such page'],
  ]) {
    await status.go(hash);
    await status.sees(text);
    await status.picture(`empty-${name}`);
  }
});

test('an object says once what its rules wait for', async () => {
  await create('network', network('early', 900, '10.9.0'));
  await create('router', router('early', 90, ['early']));
  await status.go('#/router/early');
  await eventually(async () => {
    const { waiting } = await read('/kvnet/v1/flows');
    assert.ok(waiting.filter((w) => w.for === 'a gateway node to run router early').length > 1);
    assert.equal(await status.region('OpenFlow rules').getByText('a gateway node to run router early').count(), 1);
  });
  await status.sees('no gateway node is available', status.region('Findings').filter({ has: page.locator('.badge.problem') }));
  await remove('router', 'early');
  await remove('network', 'early');
});

test('the overview follows the cluster as it is set up', async () => {
  await status.go('#/');
  await createShop();
  await status.sees('4 of 4 ready', status.region('Nodes'));
  await status.sees('3 of 3 ready', status.region('Servers'));
  await status.sees('shop/edge', status.region('Gateways'));
  await page.getByRole('link', { name: 'Floating IPs 2' }).waitFor();
  await status.sees('No problems', status.region('Findings'));
  await status.picture('overview');
});

test('the port of a pod is shown as one', async () => {
  const mac = 'fa:16:3e:00:01:99';
  await create('port', { vmName: 'pod:job-1', networkId: 'shop/front', macAddress: mac, ipAddress: '10.1.0.99', securityGroups: ['shop/web'] });
  for (const [view, hash] of Object.entries({ search: '#/search?q=job-1', events: '#/events?kind=port', port: `#/port/${mac}` })) {
    await status.go(hash);
    await status.sees('Pod port');
    await status.picture(`pod-${view}`);
  }
  await status.sees('Sent by the pod');
  await status.go('#/network/shop/front');
  await status.sees('job-1');
  await status.picture('pod-network');
  await status.go('#/topology?namespace=shop');
  await status.sees('10.1.0.99', vertex('pod:job-1'));
  await status.picture('pod-topology');
  await status.go('#/');
  await remove('port', mac);
});

test('the topology leads from the external network to the VMs', async () => {
  for (const hash of ['#/topology?namespace=shop', '#/topology?router=shop/edge']) {
    await status.go(hash);
    await status.sees('172.16.0.150', vertex('shop/www'));
    await status.sees('on w2', vertex('admin'));
    await eventually(async () => {
      const [outside, ...boxes] = await Promise.all(['outside', 'shop/edge', 'shop/front', 'shop/www', 'web-1'].map((name) => vertex(name).boundingBox()));
      assert.ok(boxes[0].y > outside.y + outside.height, 'the router is not below its external network');
      boxes.slice(1).forEach((box, i) => assert.ok(box.x > boxes[i].x + boxes[i].width, `box ${i + 1} is not right of box ${i}`));
    });
  }
  await page.locator('path.member.UP').nth(2).waitFor({ state: 'attached' });
  await status.picture('topology');
  await page.setViewportSize({ width: 1280 - 15, height: 768 }); // less a scroll bar
  assert.ok(await page.locator('.canvas').evaluate((canvas) => canvas.scrollWidth <= canvas.clientWidth), 'the topology does not fit a small laptop');
  await page.setViewportSize({ width: 1366, height: 768 });
  await vertex('shop/back').click();
  await heading('shop/back');
});

test('search finds a VM by name, address and MAC, with the keyboard alone', async () => {
  for (const text of ['WEB-2', '10.1.0.12', 'FA:16:3E:00:01:12']) {
    await page.keyboard.press('/');
    await page.keyboard.type(text);
    await page.keyboard.press('Enter');
    await heading(`Results for “${text}”`);
    await status.sees('web-2');
    if (text === '10.1.0.12') await status.picture('search');
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await heading('web-2');
    assert.equal(new URL(page.url()).hash, '#/port/fa:16:3e:00:01:12');
  }
  await status.go('#/search');
  await status.picture('objects');
});

test('the page of an object says what describe says', async () => {
  for (const [kind, key] of [['port', 'fa:16:3e:00:01:12'], ['network', 'shop/front'], ['router', 'shop/edge'], ['loadbalancer', 'shop/www'],
    ['floating-ip', 'shop/admin'], ['security-group', 'shop/web'], ['node', 'gw1']]) {
    await status.go(`#/${kind}/${key}`);
    await eventually(async () => {
      const story = await read(`/kvnet/v1/describe/${kind}/${encodeURIComponent(key)}`);
      assert.deepEqual(await status.region('Status').locator('dt, dd').allTextContents(), story.decided.flatMap((d) => [d.name, d.value]));
      assert.deepEqual(await status.region('Spec').locator(':scope > dl > dt').allTextContents(), Object.keys(story.spec).filter((name) => kind !== 'security-group' || name !== 'rules'));
    });
    if (kind === 'port') await status.region('OpenFlow rules').locator('summary').nth(1).click();
    if (kind === 'port') assert.doesNotMatch(await status.region('OpenFlow rules').locator('.bridge').allTextContents().then(String), /of:/);
    if (kind === 'node') assert.doesNotMatch(await status.region('Spec').textContent(), /COMPLETE/);
    await status.picture(`object-${kind}`);
  }
});

test('a port shows the rules of its firewall policy, and links to it', async () => {
  const mac = 'fa:16:3e:00:01:12';
  await create('firewall-policy', {
    name: 'no-smtp', priority: 0, action: 'Deny', ports: [mac], rules: [{ direction: 'egress', protocol: 'TCP', portRangeMin: 25, except: ['10.0.0.0/8'] }],
  });
  await status.go(`#/port/${mac}`);
  await showsTexts(status.region('Firewall rules').getByRole('cell'), ['0', 'Deny', 'egress', 'both', 'TCP', '25', 'to any except 10.0.0.0/8', 'no-smtp']);
  await status.picture('port-firewall');
  await status.region('Firewall rules').getByRole('link', { name: 'no-smtp' }).click();
  await heading('no-smtp');
  await status.region('Spec').getByRole('link', { name: mac }).waitFor();
  await status.picture('object-firewall-policy');
  await status.go('#/');
  await page.getByRole('link', { name: 'Firewall policies 1' }).waitFor();
  await status.picture('overview-firewall');
  await remove('firewall-policy', 'no-smtp');
});

test('a port explains Pass, and says that it is quarantined', async () => {
  const mac = 'fa:16:3e:00:01:12';
  await create('firewall-policy', { name: 'ssh', priority: 1, action: 'Pass', ports: [mac], rules: [{ direction: 'ingress', protocol: 'TCP', portRangeMin: 22 }] });
  await create('firewall-policy', { name: 'quarantine', priority: 2, action: 'Deny', ports: [mac], rules: [{ direction: 'egress' }, { direction: 'ingress' }] });
  await status.go(`#/port/${mac}`);
  await status.sees('Pass leaves that to the security groups');
  await status.sees('quarantined by');
  await status.picture('port-pass');
  await status.go('#/');
  await remove('firewall-policy', 'ssh');
  await remove('firewall-policy', 'quarantine');
});

// This lab has no agents, so the test adds their reports to the response. integration/agent tests real ones.
test('a port lists its denied and audited connections', async () => {
  const time = '2026-01-01T12:00:00Z';
  const connections = [
    { time, verdict: 'deny', direction: 'egress', protocol: 'tcp', port: 25, peer: '2001:db8::25', policy: 'no-smtp' },
    { time, verdict: 'audit', direction: 'ingress', protocol: 'udp', port: 53, peer: '10.2.0.11', peerName: 'db-1.internal', group: '<b>wide</b>' },
    { time, verdict: 'deny', direction: 'ingress', protocol: 'icmp', peer: '172.16.0.1', peers: ['172.16.0.0/29'] },
  ];
  const mac = 'fa:16:3e:00:01:12';
  const traffic = await read(`/kvnet/v1/traffic/port/${mac}`);
  await page.route('**/kvnet/v1/traffic/port/*', (route) => route.fulfill({ json: { ...traffic, connections } }));
  await status.go(`#/port/${mac}`);
  await showsTexts(status.region('Denied and audited connections').locator('td:not(:first-child)'), [
    'deny', 'tcp/25', 'to 2001:db8::25', 'Firewall policy no-smtp',
    'audit', 'udp/53', 'from 10.2.0.11 db-1.internal', 'Security group <b>wide</b>',
    'deny', 'icmp', 'from 172.16.0.1, all in 172.16.0.0/29', 'No security group allows it',
  ]);
  await status.picture('port-connections');
  await page.unrouteAll({ behavior: 'wait' });
});

test('a packet that a security group drops shows on its port, with the reason', async () => {
  const paths = new Set();
  const record = (request) => paths.add(decodeURIComponent(new URL(request.url()).pathname));
  await status.go('#/port/fa:16:3e:00:02:11');
  page.on('request', record);
  const drops = (reason) => row('Traffic', reason).getByRole('cell').nth(1);
  await showsTexts(drops('security group, ingress'), ['0']);
  await eventually(async () => {
    await assert.rejects(act('connect', { from: 'web-1', to: '10.2.0.11:80' })); // db-1 listens there
    assert.match(await drops('security group, ingress').textContent(), /^[1-9]/);
    assert.ok(await row('Traffic', 'security group, ingress').locator('.rates path').getAttribute('d'), 'the graph is empty');
  });
  await showsTexts(drops('security group, egress'), ['0']);
  await showsTexts(status.region('Security rules').locator('tbody tr'), ['ingressIPv4TCP22from anywhereshop/db', 'egressIPv4anyallto anywhereshop/db']);
  await status.picture('port-drops');
  page.off('request', record);
  paths.delete('/kvnet/v1/events');
  paths.delete('/ui/icon.svg');
  paths.add('/kvnet/v1/describe/port/fa:16:3e:00:02:11'); // it may not have been repeated yet
  assert.deepEqual([...paths].sort(), ['describe', 'traffic'].map((route) => `/kvnet/v1/${route}/port/fa:16:3e:00:02:11`));
});

test('traffic is drawn, and read only while its view is open', async () => {
  for (const [kind, key, label, from, to] of [
    ['router', 'shop/edge', 'Between its networks and to peers', 'admin', '10.1.0.11:80'],
    ['floating-ip', 'shop/www', 'From the external network', 'ext', '172.16.0.150:80'],
    ['loadbalancer', 'shop/www', 'Requests to members', 'admin', '10.1.0.5:80'],
  ]) {
    await status.go(`#/${kind}/${key}`);
    await eventually(async () => {
      await act('connect', { from, to });
      assert.ok(await page.getByRole('group', { name: label }).locator('path').getAttribute('d'), `the graph of the ${kind} is empty`);
    });
    await status.picture(`traffic-${kind}`);
  }
  await row('Traffic', '10.1.0.13').waitFor();

  await status.go('#/');
  const urls = [];
  const record = (request) => urls.push(request.url());
  page.on('request', record);
  await eventually(() => assert.ok(urls.filter((url) => url.endsWith('/members')).length >= 2)); // longer than the period of traffic
  page.off('request', record);
  assert.deepEqual(urls.filter((url) => url.includes('/traffic')), []);
});

test('the list of events has old and new values', async () => {
  await page.getByRole('link', { name: 'Events', exact: true }).click();
  await replace('security-group', 'shop/web', group('shop/web', 80, 443));
  await replace('network', 'shop/back', { ...network('shop/back', 101, '10.2.0'), mtu: 1380 });
  const changes = (name) => row('Events', name).first().locator('.change');
  await showsTexts(changes('Network shop/back'), ['mtu 1400 → 1380']);
  await status.sees(/rules\[tcp-443\] .*portRangeMin: 443/, changes('Security group shop/web'));
  await status.picture('events');
  await page.getByRole('link', { name: 'VM ports' }).click();
  await row('Events', 'VM port db-1').getByRole('link').first().click();
  await heading('db-1');
});

test('members that are DOWN show on the page of their load balancer, in its events and on lines of its own', async () => {
  await create('loadbalancer', {
    name: 'shop/api', networkId: 'shop/front', vip: '10.1.0.6', members: ['10.1.0.11', '10.1.0.13'],
    rules: [{ protocol: 'TCP', portRangeMin: 81, portRangeMax: 81 }], healthCheck: { type: 'TCP', interval: 1 },
  });
  await status.go('#/loadbalancer/shop/api');
  await status.sees(/10.1.0.11 is DOWN.*VM web-1/, status.region('Findings'));
  await status.sees(/10.1.0.13 is DOWN.*VM web-3/, status.region('Findings'));
  await status.region('Events').locator('ins.problem', { hasText: 'DOWN' }).first().waitFor();
  await status.picture('members-down');

  await status.go('#/topology?namespace=shop');
  await eventually(async () => {
    const [up, down] = await Promise.all(['UP', 'DOWN'].map((state) => page.locator(`path.member.${state}`)
      .evaluateAll((paths) => paths.flatMap((path) => path.getAttribute('d').match(/V[\d.]+(?=H)/g)))));
    assert.ok(up.length > 0 && down.length > 0 && !up.some((height) => down.includes(height)), `lines at ${up} and ${down}`);
  });
  await status.picture('topology-two-balancers');
  await remove('loadbalancer', 'shop/api');
});

test('a trace finds a missing rule, and passes once it is added', async () => {
  await page.getByRole('link', { name: 'Trace', exact: true }).click();
  await page.getByLabel('From').fill('web');
  await page.locator('#from-suggestions option[value="web-1"]').waitFor({ state: 'attached' });
  await page.getByLabel('From').fill('web-1');
  await page.getByRole('combobox', { name: 'To', exact: true }).fill('db-1');
  await page.getByLabel('Port', { exact: true }).fill('5432');
  await page.keyboard.press('Enter');
  await status.sees('no rule of security group shop/db lets TCP 5432 in', page.locator('.hop.problem'));
  await showsTexts(page.locator('.hop strong'), ['VM web-1', 'w1', 'w2']);
  await showsTexts(page.locator('.hop.problem strong'), ['w2']);
  await status.picture('trace-dropped');

  await replace('security-group', 'shop/db', group('shop/db', 22, 5432));
  await heading('The rules let the packet and its reply pass');
  await showsTexts(page.locator('.hop.ok strong'), ['VM db-1', 'VM web-1']);

  await status.go('#/trace?from=outside&to=shop/www&tcp=80');
  await status.sees('VXLAN tunnel 100', page.locator('.arrow'));
  await status.picture('trace');
  await status.go('#/trace?from=nobody&to=db-1');
  await status.sees('"nobody" is not a VM');
});

test('a gateway dies, and the page shows it without a reload', async () => {
  await status.go('#/');
  const { gateway } = await read('/onos/kubevirtnetworking/router/shop%2Fedge');
  const other = gateway === 'gw1' ? 'gw2' : 'gw1';
  await status.sees('No problems');
  await act(`${gateway}/kill`);
  await status.sees('INCOMPLETE', row('Gateways', gateway));
  await status.sees('INCOMPLETE', row('Nodes', gateway));
  await status.sees('shop/edge', row('Gateways', other));
  await eventually(async () => {
    const { findings: [first] } = await read('/kvnet/v1/check');
    assert.equal(first.severity, 'problem');
    assert.deepEqual(await page.locator('.finding').first().locator('p').allTextContents(),
      [`${first.subject}: ${first.found}`, first.affects && `Affects: ${first.affects}`, `kvnet's action: ${first.action}`, `What to do: ${first.cure}`].filter(Boolean));
    assert.match(first.action, new RegExp(`shop/edge.* ${other}`));
    assert.equal(await page.locator('.finding .badge.problem').count(), 1);
  });
  await status.region('Findings').getByRole('link', { name: `node ${gateway}` }).first().waitFor();
  await status.picture('overview-gateway-dead');
  await page.setViewportSize({ width: 420, height: 800 });
  await status.picture('overview-narrow');
  await page.setViewportSize({ width: 1366, height: 768 });

  await act(`${gateway}/start`);
  await nodesComplete();
  await status.sees('No problems');
  assert.equal(status.loads, 1);
});

test('a plain network shows its learned MACs, and no addresses', async () => {
  const macs = ['fa:16:3e:00:08:01', 'fa:16:3e:00:08:02'];
  await create('network', { networkId: 'lab/switch', name: 'lab/switch', type: 'VXLAN', segmentId: '800', mtu: 1400, plain: true });
  for (const [i, mac] of macs.entries()) {
    await create('port', { vmName: `hv-${i + 1}`, networkId: 'lab/switch', macAddress: mac });
    await act(`w${i + 1}/vms`, { interface: `hv-${i + 1}`, mac, address: `10.8.0.${i + 1}/24`, listen: 80 });
  }
  await eventually(() => act('connect', { from: 'hv-1', to: '10.8.0.2:80' }));

  await status.go('#/network/lab/switch');
  await status.sees('untagged at hv-1');
  await status.sees(macs[1]);
  await status.picture('plain-network');
  await status.go(`#/port/${macs[0]}`);
  await status.sees('any MAC, address and VLAN tag passes');
  await status.picture('plain-port');
  await status.go('#/topology?namespace=lab');
  await status.sees('plain', vertex('lab/switch'));
  await status.picture('plain-topology');
  assert.doesNotMatch(await page.locator('main').innerText(), /0\.0\.0\.0|invalid/);
});

test('the topology joins peers, and marks a peering that waits', async () => {
  const entry = (peer, cidr) => ({ router: peer, key: '4f9c27d1', cidrs: [cidr] });
  const teams = ['hub', 'red', 'blue'];
  const peerings = { hub: [entry('red/edge', '10.51.0.0/16'), entry('blue/edge', '10.52.0.0/16')], red: [entry('hub/edge', '10.50.0.0/16')] };
  for (const [i, team] of teams.entries()) {
    await create('network', network(`${team}/app`, 500 + i, `10.5${i}.0`));
    await create('router', { ...router(`${team}/edge`, 20 + i, [`${team}/app`]), peerings: peerings[team] });
  }
  await status.go('#/topology?router=hub/edge');
  await status.sees('Waiting peering');
  for (const [state, peer] of [['Active', 'red/edge'], ['Waiting', 'blue/edge']]) {
    await eventually(async () => {
      const [line, from, to] = await Promise.all([page.locator(`.graph path.peering.${state}`), vertex('hub/edge'), vertex(peer)].map((x) => x.boundingBox()));
      const touches = (y, box) => y > box.y && y < box.y + box.height;
      assert.ok(touches(line.y, from) && touches(line.y + line.height, to), `the ${state} line does not join hub/edge and ${peer}`);
    });
  }
  await status.picture('peering-topology');
  await vertex('hub/edge').click();
  await status.sees('10.51.0.0/24', status.region('Status'));
  await status.sees('router blue/edge has no entry', status.region('Status'));
  await status.picture('peering-router');
  await status.go('#/');
  for (const team of teams) {
    await remove('router', `${team}/edge`);
    await remove('network', `${team}/app`);
  }
});

test('a name with HTML in it stays text in every view', async () => {
  const name = `<img src=x onerror=alert(1)>"'&amp; <b>%41?#`;
  const [id, mac] = [encodeURIComponent(name), 'fa:16:3e:00:09:01'];
  await create('network', network(name, 900, '10.9.0'));
  await create('router', router(name, 12, [name]));
  await create('port', { vmName: name, networkId: name, macAddress: mac, ipAddress: '10.9.0.10', securityGroups: [name] });
  for (const [view, hash] of [['overview', '#/'], ['search', `#/search?q=${id}`], ['network', `#/network/${id}`], ['port', `#/port/${mac}`],
    ['events', '#/events'], ['trace', `#/trace?from=${id}&to=10.1.0.11`], ['topology', `#/topology?router=${id}`]]) {
    await status.go(hash);
    await status.sees(name, page.locator('.live .card'));
    await status.picture(`html-${view}`);
    assert.equal(await page.locator('main :is(img, b)').count(), 0, `${view} has parsed the name`);
  }
  await page.locator('.vertex.router').click();
  await heading(name);
  await status.region('Status').waitFor();
  await assert.rejects(page.evaluate(() => { document.createElement('p').innerHTML = 'text'; }), /TrustedHTML/);
  await eventually(() => assert.match(status.faults.join(), /TrustedHTML/));
  status.faults.length = 0;

  for (const [kind, key] of [['port', mac], ['router', name], ['network', name]]) await remove(kind, key);
  await status.sees('there is no router');
});

test('an update keeps the keyboard focus, and the theme can be chosen', async () => {
  await status.go('#/topology?namespace=shop');
  await vertex('db-2').focus();
  await create('port', { vmName: 'db-3', networkId: 'shop/back', macAddress: 'fa:16:3e:00:02:13', ipAddress: '10.2.0.13' });
  await status.sees('the port has no security group', vertex('db-3'));
  await status.picture('topology-warning');
  await page.keyboard.press('Enter');
  await heading('db-2');
  await remove('port', 'fa:16:3e:00:02:13');

  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  for (const theme of ['auto', 'light']) await page.getByRole('button', { name: `Theme: ${theme}` }).press('Enter');
  assert.notEqual(await background(), light);
  await page.getByRole('button', { name: 'Theme: dark' }).press('Enter');
});

test('an event updates the page without polling', async (t) => {
  const unpolled = await StatusPage.open(browser, labURL);
  t.after(() => unpolled.page.close());
  await unpolled.page.evaluate(() => {
    const real = setTimeout;
    window.setTimeout = (callback, delay) => (delay === 10_000 ? 0 : real(callback, delay)); // the period of the counts
  });
  await unpolled.signIn();
  for (const count of [3, 4, 5]) { // connecting causes one more load by itself
    await create('security-group', group(`spare-${count}`));
    await unpolled.page.getByRole('link', { name: `Security groups ${count}` }).waitFor();
  }
});

test('a follower behind a proxy serves the page, which says when it is disconnected', async (t) => {
  const { members } = await read('/kvnet/v1/members');
  const { name } = members.findLast((m) => !m.leader); // the tests write to the first
  const follower = await StatusPage.open(browser, `${labURL}/servers/${name}`);
  t.after(() => follower.page.close());
  await follower.page.getByLabel('Keep the password').check();
  await follower.signIn();
  await follower.sees('Live', follower.page.locator('header'));
  await follower.go('#/network/shop%2Ffront');
  await follower.page.reload();
  await follower.sees('installed', follower.region('OpenFlow rules'));
  await follower.go('#/topology?router=shop/edge');
  await follower.sees('web-3');

  await status.go('#/');
  await act(`${name}/kill`);
  await follower.sees('Disconnected from the server', follower.page.getByRole('alert'));
  await follower.picture('disconnected');
  await status.sees('failed', row('Servers', name));
  await create('floating-ip', { id: 'shop/spare', routerName: 'shop/edge', networkName: 'outside', floatingIp: '172.16.0.152' });
  await act(`${name}/start`);
  await follower.sees('Live', follower.page.locator('header'));
  await follower.sees('shop/spare');

  await follower.page.getByRole('button', { name: 'Sign out' }).click();
  await follower.page.reload();
  await follower.page.getByLabel('User').waitFor();
  assert.deepEqual(follower.faults, []);
});
