// Calls between containers of one machine stay in the kernel, with real packets beside Docker's own rules.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { instances, type Manifest, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let machine: Machine;

const stops = 'trap exit TERM;';
const caller = (name: string): Manifest =>
  serviceOf(
    name,
    { protocol: 'tcp', ports: {}, health: { type: 'none' } },
    { image: busyboxImage, command: ['sh', '-c', `${stops} sleep 9999 & wait`] },
  );

/**
 * Each TCP port greets with its number and the instance, or in a stack the version, then repeats what it gets. Port
 * 8080 serves HTTP.
 */
function callee(name: string, fields: Manifest = {}, version = '1'): Manifest {
  const ports =
    'for port in 5000 5001 5002; do nc -ll -p $port -e sh -c "echo $port ${PHOTONCLOUD_INSTANCE:-shop-mq-v$VERSION}; exec cat" & done;';
  const command = ['sh', '-c', `${stops} httpd -p 8080 -h /www; ${ports} wait`];
  const extra = [{ port: 5001 }, { port: 8080, protocol: 'http' }];
  const health = { type: 'tcp', interval_s: 1 };
  const shared = {
    protocol: 'tcp',
    ports: { tcp: 5000 },
    extra_ports: extra,
    health,
    drain_s: 3000,
    update: { order: 'start-first' },
  };
  return serviceOf(name, { ...shared, ...fields }, { image: busyboxImage, command, env: { VERSION: version } });
}

const policy = (target: string, fields: Manifest = { access: 'allow' }): Manifest => ({
  kind: 'MTLSPolicy',
  policy_id: `front-${target}`,
  environment: 'prod',
  source_service: 'front',
  target_service: target,
  ...fields,
});

before(async () => {
  cluster = await installCluster({ name: 'local-calls' });
  machine = cluster.first;
  const callees = [callee('db', { replicas: 2 }), callee('shop-mq', { stack: 'shop' })];
  await cluster.admin.apply([caller('front'), caller('stranger'), ...callees, policy('db'), policy('shop-mq')]);
  await Promise.all(
    Object.entries({ front: 1, stranger: 1, db: 2, 'shop-mq': 1 }).map(([name, count]) =>
      readyInstances(cluster, name, count),
    ),
  );
  await Promise.all([forwarded('db', 2), forwarded('shop-mq', 1)]);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const idsOf = (service: string): string => `$(docker ps -q --filter label=photoncloud.service=${service})`;
const addressesOf = async (service: string): Promise<string[]> =>
  (await machine.must(`docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${idsOf(service)}`))
    .trim()
    .split('\n');
const addressOf = async (service: string): Promise<string> => (await addressesOf(service))[0] ?? '';
const inside = async (service: string, line: string): Promise<string> =>
  (await machine.run(`docker exec ${idsOf(service)} sh -c ${quote(line)}`)).stdout.trim();
const greeting = (service: string, host: string, port: number): Promise<string> =>
  inside(service, `nc -w 3 ${host} ${port} </dev/null`);
const ctl = async (...args: string[]): Promise<string> => (await cluster.admin.ctl(args)).stdout;

/** Waits until the rules lead to this many containers of the service. */
function forwarded(service: string, count: number): Promise<boolean> {
  return waitFor(`rules for ${count} containers of ${service}`, async () => {
    const rules = await machine.must('nft list ruleset inet');
    const addresses = await addressesOf(service);
    return addresses.filter((address) => new RegExp(`dnat ip to ${address}\\b`).test(rules)).length === count;
  });
}

let opened = 0;

/** An open connection of `front`. Its client ends when the connection does. */
async function open(host: string, port: number) {
  const pipe = `/tmp/pipe-${++opened}`;
  const client = machine.start(
    `docker exec ${idsOf('front')} sh -c 'mkfifo ${pipe}; exec nc ${host} ${port} <>${pipe}'`,
  );
  const instance = await waitFor('the greeting', () => /^\d+ (\S+)\n/.exec(client.output())?.[1]);
  const echoes = async (word: string): Promise<void> => {
    await inside('front', `echo ${word} 1<>${pipe}`);
    await waitFor(`the echo of ${word}`, () => client.output().includes(word));
  };
  return { instance, echoes, ended: client.ended, close: () => inside('front', 'killall nc') };
}

/** Whether `mesh connections` has a TCP connection from `front` that stays in the kernel. */
const isLocal = async (service: string): Promise<boolean> =>
  new RegExp(`^inbound +front +${service} +local tcp `, 'm').test(await ctl('network', 'mesh', 'connections', service));

/** Runs `calls` while the sidecar is stopped. Names do not resolve then, so it gets the virtual addresses. */
async function withoutSidecar(calls: (db: string, mq: string) => Promise<void>): Promise<void> {
  const [db = '', mq = ''] = await Promise.all(['db', 'shop-mq'].map(virtualAddress));
  const signal = (name: string) => machine.must(`kill -${name} $(pgrep -u 65901)`);
  await signal('STOP');
  try {
    await calls(db, mq);
  } finally {
    await signal('CONT');
  }
}

const virtualAddress = async (name: string): Promise<string> =>
  /Name:.*Address: (\S+)/s.exec(await inside('front', `nslookup -type=a ${name}.`))?.[1] ??
  assert.fail(`${name} has no address`);

test('TCP needs no sidecar: any port leads to the main one, in a stack to itself, and instances share the calls', () =>
  withoutSidecar(async (db, mq) => {
    const greetings = [await greeting('front', db, 5002), await greeting('front', db, 1)];
    assert.deepEqual(
      greetings.toSorted(),
      (await instances(cluster, 'db')).map(({ instance_id: id }) => `5000 ${id}`).sort(),
    );
    assert.match(await greeting('front', db, 5001), /^5001 db-/);
    assert.match(await greeting('front', mq, 5002), /^5002 shop-mq-/);
    assert.equal(await greeting('front', mq, 1), '');
    for (const host of [db, mq])
      assert.equal(await inside('front', `timeout 2 wget -qO- http://${host}:8080/healthz`), '');
  }));

test('HTTP passes the sidecars; a caller without a policy reaches neither a name nor an address', async () => {
  const addresses = [await addressOf('db'), await addressOf('shop-mq')];
  for (const host of ['db', 'shop-mq', ...addresses]) {
    assert.equal(await inside('front', `wget -qO- http://${host}:8080/healthz`), 'ok');
    assert.equal(await greeting('stranger', host, 5000), '');
  }
  for (const host of addresses)
    assert.match(await inside('stranger', `nc -w 60 ${host} 5000 2>&1 </dev/null`), /refused/);
});

test("an allowed caller reaches a container's address at every port but those for HTTP, and is seen with its own address", async () => {
  const front = await addressOf('front');
  const db = await addressOf('db');
  const mq = await addressOf('shop-mq');
  await withoutSidecar(async () => {
    for (const host of [db, mq]) {
      assert.match(await greeting('front', host, 5002), /^5002 /);
      assert.match(await inside('front', `ping -c 1 ${host}`), /1 packets received/);
      assert.equal(await inside('front', `timeout 2 wget -qO- http://${host}:8080/healthz`), '');
    }
  });
  for (const [host, port] of [
    [mq, 5001],
    ['shop-mq', 5002],
  ] as const) {
    const connection = await open(host, port);
    assert.match(await inside('shop-mq', 'netstat -tn'), new RegExp(`:${port} +\\S*${front}:\\d+ +ESTABLISHED`));
    await connection.close();
  }
});

test('mesh connections and policy explain show a local call, and it survives new rules and a restart of the agent', async () => {
  const connection = await open('db', 5000);
  assert.ok(await isLocal('db'));
  assert.match(await ctl('network', 'policy', 'explain', 'front', 'db'), /local +on node-1, .* not encrypted/);
  assert.doesNotMatch(await ctl('network', 'policy', 'explain', 'stranger', 'db'), /local/);
  const handle = (): Promise<string> => machine.must('nft -a list ruleset inet | grep "^table inet photoncloud_"');
  const before = await handle();
  await machine.must('systemctl stop photoncloud-agent');
  await connection.echoes('stopped');
  await machine.must('systemctl start photoncloud-agent');
  await waitFor('new rules', async () => (await handle()) !== before);
  await connection.echoes('restarted');
  await connection.close();
});

test('without a controller, a policy that denies ends an idle connection and refuses new ones, and other calls continue', async (t) => {
  const denied = await open('db', 5000);
  const other = await open('shop-mq', 5002);
  await machine.must('systemctl stop photoncloud-controller');
  await cluster.admin.apply([policy('db', { access: 'deny' })]);
  const appliedAt = performance.now();
  await denied.ended;
  t.diagnostic(`the connection ended ${Math.round(performance.now() - appliedAt)} ms after apply`);
  for (const host of ['db', await addressOf('db')]) assert.equal(await greeting('front', host, 5000), '');
  await other.echoes('still');
  await other.close();
  await cluster.admin.apply([policy('db')]);
  await forwarded('db', 2);
  await machine.must('systemctl start photoncloud-controller');
});

test('the rules alone stop the data of a connection whose pair they no longer have', async () => {
  const connection = await open('db', 5000);
  await machine.must(
    `systemctl stop photoncloud-agent; nft flush set inet $(nft list tables | grep -o "photoncloud_.*") local_pairs`,
  );
  await inside('front', `echo secret 1<>/tmp/pipe-${opened}`);
  // The column after the timer counts retransmissions. Without br_netfilter, the caller gets a reset instead.
  const isStopped = async () => !/:1388 01 \S+ \S+ 0000000[01] /.test(await inside('front', 'cat /proc/net/tcp'));
  await waitFor('the packet to be refused', isStopped);
  await connection.close();
  assert.doesNotMatch((await connection.ended).stdout, /secret/);
  await machine.must('systemctl start photoncloud-agent');
  await waitFor('a call', async () => (await greeting('front', 'db', 5000)) !== '');
});

/** What Docker 29 writes for each bridge with the backend nftables. No rule of another table overrides it. */
async function dropLikeDocker(verdict = 'drop'): Promise<void> {
  const bridges = (await machine.must('ls /sys/class/net')).match(/br-\w+/g) ?? [];
  const rules = bridges.map(
    (bridge) => `oifname "${bridge}" iifname != "${bridge}" ${verdict} comment "UNPUBLISHED PORT DROP"`,
  );
  const chain = ['type filter hook forward priority filter', 'ct state established,related accept', ...rules].join(
    '\n',
  );
  await machine.must('nft -f -', { input: `table ip docker-bridges {\nchain filter-FORWARD {\n${chain}\n}\n}\n` });
}

const explained = (pattern: RegExp): Promise<boolean> =>
  waitFor(`policy explain to say ${pattern}`, async () =>
    pattern.test(await ctl('network', 'policy', 'explain', 'front', 'db')),
  );

test('while a firewall drops packets between bridges, new calls pass the sidecars; no open call ends with either change', async () => {
  const local = await open('db', 5000);
  await dropLikeDocker();
  await forwarded('db', 0);
  const proxied = await open('shop-mq', 5002);
  assert.ok(!(await isLocal('shop-mq')));
  await explained(/local +no; node node-1: .* pass the sidecars.* test packets do not get through/);
  assert.match(await ctl('why', 'node/node-1'), /pass the sidecars.*policy\.local_calls = false/s);
  await local.echoes('dropping');

  await machine.must('nft delete table ip docker-bridges');
  await forwarded('db', 2);
  await explained(/local +on node-1/);
  await Promise.all([local.echoes('again'), proxied.echoes('again')]);
  await local.close();
  await withoutSidecar(async (db) => assert.match(await greeting('front', db, 5000), /^5000 db-/));
});

test('an nftables.conf that drops by default is a critical problem, and the rules that doctor advises end it', async (t) => {
  const load = (rules: string): Promise<string> =>
    machine.must('nft -f -', {
      input: `table inet mine {}; delete table inet mine
        table inet mine { chain input { type filter hook input priority 0; policy drop
          ${rules}
          ct state established,related accept; iifname { "lo", "eth0" } accept; }; }\n`,
    });
  const problems = (): Promise<string> => ctl('problems');
  t.after(() => machine.run('nft delete table inet mine'));

  await load('');
  await waitFor('the problem', async () => /resolve no name.*chain inet mine input.*doctor/s.test(await problems()));
  assert.equal(await greeting('front', 'db', 5000), '');
  assert.match(await ctl('doctor', 'network'), /FAIL +sidecars +node-1: .*chain inet mine input/);

  const { stdout } = await machine.run('photoncloud-ctl doctor machine');
  assert.match(stdout, /FAIL +names .*chain inet mine input/);
  await load(/ct state .* accept/.exec(stdout)?.[0] ?? assert.fail(stdout));
  await waitFor('the end of the problem', async () => !/reach their sidecar/.test(await problems()));
  assert.match(await greeting('front', 'db', 5000), /^5000 db-/);
});

/** Serves Docker's API, and reports the backend nftables. */
const nftablesDocker = `const http = require('http');
  http.createServer((asked, answer) => {
    const options = { socketPath: '/run/docker.sock', method: asked.method, path: asked.url, headers: asked.headers };
    asked.pipe(http.request(options, async (real) => {
      if (!/\\/info\\b/.test(asked.url)) return answer.writeHead(real.statusCode, real.headers).flushHeaders(), real.pipe(answer);
      const info = await require('stream/consumers').json(real);
      answer.setHeader('content-type', 'application/json').end(JSON.stringify({ ...info, FirewallBackend: { Driver: 'nftables' } }));
    }));
  }).listen('/run/nftables-docker.sock')`;

test("with Docker's backend nftables, only test packets decide: a reject is no response, and DOCKER-USER is left alone", async () => {
  await machine.must(`systemd-run --unit nftables-docker node -e ${quote(nftablesDocker)}`);
  await waitFor('the socket', async () => (await machine.run('test -S /run/nftables-docker.sock')).code === 0);
  await cluster.configureAgent(machine, { docker: { socket: '/run/nftables-docker.sock' } });
  await dropLikeDocker('meta l4proto tcp reject with tcp reset');
  await explained(/local +no; .* backend is nftables/);
  await forwarded('db', 0);
  assert.match(await greeting('front', 'db', 5000), /^5000 db-/);

  await machine.must('nft flush ruleset');
  await forwarded('db', 2);
  await withoutSidecar(async (db) => assert.match(await greeting('front', db, 5000), /^5000 db-/));
  assert.doesNotMatch(await machine.must('iptables-save'), /DOCKER/);
});

test('calls to an address work again after a restart of Docker, which leaves out its chain DOCKER-USER, or puts it second', async () => {
  const db = await addressOf('db');
  const isReached = (): Promise<unknown> =>
    waitFor('a call to the address', async () => (await greeting('front', db, 5000)) !== '');
  await machine.must(
    'systemctl restart docker; iptables -D FORWARD -j DOCKER-USER || :; iptables -F DOCKER-USER && iptables -X DOCKER-USER || :',
  );
  await cluster.configureAgent(machine, { docker: { socket: '/run/docker.sock' } });
  await machine.must('systemctl stop nftables-docker');
  await isReached();
  await machine.must('systemctl restart docker');
  await isReached();
  await Promise.all([forwarded('db', 2), forwarded('shop-mq', 1)]);
});

test("the machine's nft reports the removal of the table, so the agent has a process that waits for it", async () => {
  const watcher = (): Promise<string> => machine.must('pgrep --full --oldest "^nft monitor"');
  const first = await waitFor('the watcher', watcher);
  await machine.must('nft delete table inet $(nft list tables | grep -o "photoncloud_.*")');
  await forwarded('db', 2);
  assert.equal(await watcher(), first);
});

test('a strict policy, and mtls_required, end local calls; new ones use mTLS', async () => {
  const strict = policy('db', { access: 'allow', mode: 'strict', mtls_required: true });
  const changes = { db: strict, 'shop-mq': callee('shop-mq', { stack: 'shop', mtls_required: true }) };
  for (const [service, change] of Object.entries(changes)) {
    const local = await open(service, 5000);
    assert.ok(await isLocal(service));
    await cluster.admin.apply([change]);
    await local.ended;
    assert.equal(await greeting('front', await addressOf(service), 5000), '');
    const proxied = await open(service, 5000);
    assert.ok(!(await isLocal(service)));
    assert.match(await ctl('network', 'mesh', 'connections', service), /mtls/);
    assert.doesNotMatch(await ctl('network', 'policy', 'explain', 'front', service), /local/);
    await proxied.close();
  }
  await cluster.admin.apply([callee('shop-mq', { stack: 'shop', mtls_required: false })]);
  await forwarded('shop-mq', 1);
});

test('a drain waits for a local connection, while new calls and a running UDP flow reach the next instance', async () => {
  const connection = await open('shop-mq', 5002);
  const [front = ''] = (await machine.must(`docker inspect -f '{{.State.Pid}}' ${idsOf('front')}`)).split('\n');
  const flow = `exec 3<>/dev/udp/${await virtualAddress('shop-mq')}/7000; while sleep 0.2; do echo . >&3; done 2>/dev/null`;
  machine.start(`nsenter --net --target ${front} bash -c ${quote(flow)}`);
  const getsUdp = (): Promise<boolean> =>
    waitFor('UDP packets', async () => {
      const newest = `$(docker ps -lq --filter label=photoncloud.service=shop-mq)`;
      return Number(/^Udp: \d+ (\d+)/m.exec(await machine.must(`docker exec ${newest} cat /proc/net/snmp`))?.[1]) > 0;
    });
  await getsUdp();
  const [previous] = await instances(cluster, 'shop-mq');
  const stateOf = async () =>
    (await instances(cluster, 'shop-mq')).find(({ instance_id: id }) => id === previous?.instance_id)?.state;
  await cluster.admin.apply([callee('shop-mq', { stack: 'shop' }, '2')]);
  await waitFor('the drain', async () => (await stateOf()) === 'draining');
  await waitFor(
    'the next instance',
    async () => (await greeting('front', 'shop-mq', 5002)).startsWith('5002 ') && (await forwarded('shop-mq', 1)),
  );
  assert.doesNotMatch(await greeting('front', 'shop-mq', 5002), new RegExp(connection.instance));
  await getsUdp();
  // A drain that began later has ended, so only the connection keeps this one open.
  await cluster.admin.apply([callee('db', { replicas: 1 })]);
  await waitFor('the later drain', async () => (await instances(cluster, 'db')).length === 1);
  await connection.echoes('draining');
  assert.equal(await stateOf(), 'draining');
  await connection.close();
  await waitFor('the end of the drain', async () => (await stateOf()) === undefined);
});

test('policy suggest has a short local call, even after new rules; a node can ask for the sidecars', async () => {
  await cluster.admin.apply([
    { ...policy('db'), policy_id: 'all', source_service: '*', target_service: '*' },
    caller('cron'),
  ]);
  await readyInstances(cluster, 'cron', 1);
  await withoutSidecar(
    async (_db, mq) => void (await waitFor('a call', async () => (await greeting('cron', mq, 5002)) !== '')),
  );
  await ctl('delete', 'policy', 'all');
  await waitFor('the suggestion', async () =>
    /source_service: cron\ntarget_service: shop-mq/.test(await ctl('network', 'policy', 'suggest')),
  );

  const local = await open('shop-mq', 5000);
  await cluster.configureAgent(machine, { policy: { local_calls: false } });
  await local.ended;
  assert.equal(await greeting('front', await addressOf('shop-mq'), 5000), '');
  await open('shop-mq', 5000);
  assert.ok(!(await isLocal('shop-mq')));
});
