// Changes the lab that the command in ./lab runs, and writes objects as an administrator.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

export const labURL = process.env.UI_LAB_URL;
assert.ok(labURL, 'UI_LAB_URL must be set: use make test-release PARTS=browser');

/** How long any state may take to appear. */
export const patience = Number(process.env.PATIENCE_SECONDS ?? 180) * 1000;

const networking = '/onos/kubevirtnetworking';
const headers = { Authorization: `Basic ${btoa('onos:rocks')}`, 'Content-Type': 'application/json' };

/** Calls a function until it does not throw. */
export async function eventually(attempt) {
  for (const deadline = Date.now() + patience; ; await sleep(250)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

async function send(method, path, body, alsoFine) {
  const response = await fetch(labURL + path, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok || response.status === alsoFine, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}

// Requests to the servers are repeated, because a leader may change on a busy machine.
const item = (kind, key) => `${networking}/${kind}/${encodeURIComponent(key)}`;
export const read = (path) => eventually(() => send('GET', path));
export const create = (kind, object) => eventually(() => send('POST', `${networking}/${kind}`, object, 409));
export const replace = (kind, key, object) => eventually(() => send('PUT', item(kind, key), object));
export const remove = (kind, key) => eventually(() => send('DELETE', item(kind, key), undefined, 404));
export const act = (action, body) => send('POST', `/lab/${action}`, body);

export const nodesComplete = () => eventually(async () => {
  const { nodes } = await read('/onos/kubevirtnode/node');
  assert.deepEqual(nodes.map((n) => n.state), Array(4).fill('COMPLETE'));
  return nodes;
});

export const network = (id, segment, prefix) => ({
  networkId: id, name: id, type: 'VXLAN', segmentId: String(segment), dedicatedBridge: false, mtu: 1400, defaultRoute: true,
  cidr: `${prefix}.0/24`, gatewayIp: `${prefix}.1`, ipPool: { start: `${prefix}.10`, end: `${prefix}.250` },
});

/** A security group that allows all egress, and ingress to some TCP ports. */
export const group = (id, ...ports) => ({
  id,
  name: id,
  rules: [
    { id: 'out', securityGroupId: id, direction: 'egress' },
    ...ports.map((port) => ({ id: `tcp-${port}`, securityGroupId: id, direction: 'ingress', protocol: 'TCP', portRangeMin: port, portRangeMax: port })),
  ],
});

export const router = (name, number, internal) => ({
  name, internal, enableSnat: true, mac: `fa:00:00:00:00:${number}`, external: { network: 'outside', ip: `172.16.0.1${number}` }, peerRouter: { ip: '172.16.0.1' },
});

/** Registers the nodes, and creates a shop with running VMs. The group shop/db lacks the database's port. */
export async function createShop() {
  await eventually(() => act('register-nodes'));
  await nodesComplete();
  await create('network', { ...network('outside', 0, '172.16.0'), type: 'FLAT', segmentId: undefined, dedicatedBridge: undefined, mtu: 1500, physicalNetwork: 'external' });
  await create('network', network('shop/front', 100, '10.1.0'));
  await create('network', network('shop/back', 101, '10.2.0'));
  await create('router', router('shop/edge', 10, ['shop/front', 'shop/back']));
  await create('security-group', group('shop/web', 80));
  await create('security-group', group('shop/db', 22));
  const vms = [['web-1', 1, 11], ['web-2', 1, 12], ['web-3', 1, 13], ['db-1', 2, 11], ['db-2', 2, 12], ['admin', 2, 20]];
  for (const [i, [name, net, host]] of vms.entries()) {
    const [mac, ip] = [`fa:16:3e:00:0${net}:${host}`, `10.${net}.0.${host}`];
    await create('port', { vmName: name, networkId: net === 1 ? 'shop/front' : 'shop/back', macAddress: mac, ipAddress: ip, securityGroups: [net === 1 ? 'shop/web' : 'shop/db'] });
    await act(`w${1 + (i % 2)}/vms`, { interface: name, mac, address: `${ip}/24`, gateway: `10.${net}.0.1`, listen: 80 });
  }
  await create('loadbalancer', {
    name: 'shop/www', networkId: 'shop/front', vip: '10.1.0.5', members: ['10.1.0.11', '10.1.0.12', '10.1.0.13'],
    rules: [{ protocol: 'TCP', portRangeMin: 80, portRangeMax: 80 }], healthCheck: { type: 'TCP' },
  });
  const floating = { routerName: 'shop/edge', networkName: 'outside' };
  await create('floating-ip', { ...floating, id: 'shop/www', floatingIp: '172.16.0.150', fixedIp: '10.1.0.5' });
  await create('floating-ip', { ...floating, id: 'shop/admin', floatingIp: '172.16.0.151', fixedIp: '10.2.0.20', vmName: 'admin' });
}

/** Creates 60 VMs in four networks behind the router acme/edge, and two load balancers with four members each. */
export async function createSixty() {
  const roles = ['frontend', 'api', 'postgres', 'build-runner'];
  await create('security-group', group('acme/all', 80));
  for (const [i, role] of roles.entries()) await create('network', network(`acme/${role}`, 200 + i, `10.20.${i}`));
  await create('router', router('acme/edge', 13, roles.map((role) => `acme/${role}`)));
  for (const [i, role] of roles.entries()) {
    const networkId = `acme/${role}`;
    for (let n = 1; n <= 15; n++) {
      await create('port', { vmName: `${role}-${n}`, networkId, macAddress: `fa:16:3e:02:0${i}:${10 + n}`, ipAddress: `10.20.${i}.${100 + n}`, securityGroups: ['acme/all'] });
    }
    if (i >= 2) continue;
    const members = [101, 102, 107, 108].map((host) => `10.20.${i}.${host}`);
    await create('loadbalancer', { name: `acme/${role}-lb`, networkId, vip: `10.20.${i}.5`, members, rules: [{ protocol: 'TCP', portRangeMin: 80, portRangeMax: 80 }] });
  }
  await create('floating-ip', { id: 'acme/www', routerName: 'acme/edge', networkName: 'outside', floatingIp: '172.16.0.160', fixedIp: '10.20.0.5' });
}

/** Creates 40 networks of 250 ports behind the router bulk/edge. One VM in ten has a worker. */
export async function createBulk() {
  const workers = (await nodesComplete()).filter((n) => n.type === 'WORKER');
  const networks = Array.from({ length: 40 }, (_, i) => network(`bulk/net-${i}`, 1000 + i, `10.100.${i}`));
  await create('security-group', group('bulk/ssh', 22));
  for (const n of networks) await create('network', n);
  await create('router', router('bulk/edge', 11, networks.map((n) => n.networkId)));
  const hex = (n) => n.toString(16).padStart(2, '0');
  await Promise.all(networks.map(async ({ networkId }, i) => {
    for (let host = 2; host < 252; host++) {
      await create('port', {
        vmName: `vm-${i}-${host}`, networkId, macAddress: `fa:16:3e:01:${hex(i)}:${hex(host)}`, ipAddress: `10.100.${i}.${host}`,
        securityGroups: ['bulk/ssh'], deviceId: host % 10 === 0 ? workers[i % 2].integrationBridge : undefined,
      });
    }
  }));
}
