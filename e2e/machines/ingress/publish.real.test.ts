// The published ports of stacks, seen from a second machine that is not in the cluster.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Output } from '#testing/cluster.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { instances, serviceOf } from '#e2e/scenarios/support.ts';
import { openingFrame } from '#testing/frames.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;
let outside: Machine;
const image = 'localhost/mirror:1';

/** At each port in its arguments, such as `tcp:80`, it answers with that argument and the address of the client. */
const mirror = `$SIG{TERM} = sub { exit };
for $place (@ARGV) { next if fork; ($protocol, $port) = split /:/, $place; $isTcp = $protocol eq "tcp";
  socket(S, 2, $isTcp ? 1 : 2, 0); setsockopt(S, 1, 2, 1); bind(S, pack("Snx12", 2, $port)) or die; listen(S, 9);
  while ($peer = $isTcp ? accept(C, S) : recv(S, $_, 9, 0)) {
    $answer = "$place " . join(".", unpack("x4C4", $peer));
    if ($isTcp) { syswrite(C, $answer); close(C) } else { send(S, $answer, 0, $peer) } } }
wait`;

/** The answer at `tcp:ADDRESS:PORT` or `udp:ADDRESS:PORT`; empty if the call is refused. */
function ask(machine: Machine, place: string): Promise<string> {
  const script = `($protocol, $address, $port) = split /:/, shift; socket(S, AF_INET, $protocol eq "tcp" ? SOCK_STREAM : SOCK_DGRAM, 0);
    connect(S, sockaddr_in($port, inet_aton($address))) or exit; $protocol eq "tcp" or send(S, "?", 0) or exit;
    alarm 20; recv(S, $_, 99, 0); print`;
  return machine.must(`perl -MSocket -e ${quote(script)} ${place}`);
}

const answers = (machine: Machine, place: string, expected: string): Promise<unknown> =>
  waitFor(`${place} to answer`, async () => {
    assert.equal(await ask(machine, place), expected);
    return true;
  });

before(async () => {
  cluster = await installCluster({ name: 'publish', machines: [{ roles: 'ingress' }, { joins: false }] });
  outside = cluster.machine(2);
  deployer = await cluster.addUser('deployer');
  await cluster.first.write('/mirror.pl', mirror);
  await cluster.first.must(`tar -ch /mirror.pl /bin/busybox /usr/bin/perl $(ldd /usr/bin/perl | grep -o '/[^ ]*') |
    docker import --change 'ENTRYPOINT ["/usr/bin/perl", "/mirror.pl"]' --change 'ENV PORT=3000' - ${image}`);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function deploy(
  user: ApiUser,
  stack: string,
  services: Record<string, object>,
  ...flags: string[]
): Promise<Output> {
  const all = Object.entries(services).map(([name, keys]) => [name, { image, ...keys }] as const);
  await cluster.first.write(`/srv/${stack}.yaml`, JSON.stringify({ services: Object.fromEntries(all) }), 0o644);
  return user.ctl(['stack', 'deploy', stack, '-f', `/srv/${stack}.yaml`, ...flags]);
}

async function deployed(...args: Parameters<typeof deploy>): Promise<string> {
  const { code, stderr, stdout } = await deploy(...args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const containerOf = (service: string): string => `$(docker ps -q --filter label=photoncloud.service=${service})`;

const reasonOf = (service: string, pattern: RegExp): Promise<unknown> =>
  waitFor(`the reason of ${service}`, async () => {
    assert.match((await instances(cluster, service))[0]?.reason ?? '', pattern);
    return true;
  });

test('a second machine reaches published TCP and UDP ports, and the app sees its address', async () => {
  const { ip } = cluster.first;
  const ports = ['8080:80', '8080:80', '15672:80', `${ip}:8082:81`, '8090-8091:80-81', '8080:80/udp', '81'];
  const services = {
    web: { command: 'tcp:80 tcp:81 udp:80', ports },
    voice: { command: 'udp:5000 udp:5001', ports: ['5000-5001:5000-5001/udp'] },
  };
  const printed = await deployed(deployer, 'open', services, '--wait');
  assert.match(printed, /^open-voice publishes port 5000-5001 on all addresses → 5000-5001\/udp$/m);
  assert.ok(printed.includes(`\nopen-voice listens at ${ip}:5000-5001 → 5000-5001/udp\n`), printed);
  const chosen = /:(\d{5})$/m.exec(await cluster.first.must(`docker port ${containerOf('open-web')} 81`))?.[1];
  const targets = {
    tcp: { 8080: 80, 15672: 80, 8082: 81, 8090: 80, 8091: 81, [chosen ?? '']: 81 },
    udp: { 8080: 80, 5000: 5000, 5001: 5001 },
  };
  for (const [protocol, all] of Object.entries(targets))
    for (const [port, target] of Object.entries(all))
      await answers(outside, `${protocol}:${ip}:${port}`, `${protocol}:${target} ${outside.ip}`);
  assert.match(await ask(cluster.first, 'tcp:127.0.0.1:8080'), /^tcp:80 /);
  assert.equal(await ask(cluster.first, 'tcp:127.0.0.1:8082'), '', 'only at the address in the file');
});

test('a container of a stack has the variables of its file and of its image', async () => {
  const variables = await cluster.first.must(`docker exec ${containerOf('open-web')} /bin/busybox env`);
  const others = variables.split('\n').filter((line) => !/^(PATH=|HOME=|HOSTNAME=|$)/.test(line));
  assert.deepEqual(others.sort(), ['NVIDIA_VISIBLE_DEVICES=void', 'PORT=3000']);
});

test('a published port gets no local call to a virtual address', async () => {
  const unused = '10.211.200.200';
  await answers(cluster.first, `udp:${cluster.first.ip}:8080`, `udp:80 ${cluster.first.ip}`);
  assert.equal(await ask(cluster.first, `udp:${unused}:8080`), '');
  await outside.must(`ip route add ${unused} via ${cluster.first.ip}`);
  // Docker's proxy may still answer a neighbour, but its rules must not translate the address.
  assert.notEqual(await ask(outside, `tcp:${unused}:8080`), `tcp:80 ${outside.ip}`);
});

test('a published port takes no traffic from a running program, and the reason names it', async () => {
  const { ip } = cluster.first;
  await cluster.first.must(`systemd-run perl /mirror.pl tcp:7001 udp:7002`);
  await answers(outside, `udp:${ip}:7002`, `udp:7002 ${outside.ip}`);
  await answers(outside, `tcp:${ip}:7001`, `tcp:7001 ${outside.ip}`);
  const gateway = await cluster.first.must(
    `docker inspect -f '{{range .NetworkSettings.Networks}}{{.Gateway}}{{end}}' ${containerOf('open-web')}`,
  );
  const claims = {
    tcp: ['7001:80', /0.0.0.0:7001 is in use by perl \(pid \d+\)/],
    udp: ['7002:80/udp', /0.0.0.0:7002\/udp is in use by perl \(pid \d+\)/],
    store: ['2379:80', /port 2379 belongs to a program of the cluster: the store/],
    names: ['15001:80/udp', /port 15001 belongs to a program of the cluster: the sidecar/],
    gateway: [`${gateway.trim()}:7003:80`, /belongs to the sidecar of open-web/],
  } as const;
  const services = Object.entries(claims).map(
    ([name, [port]]) => [name, { command: 'tcp:80 udp:80', ports: [port] }] as const,
  );
  await deployed(deployer, 'thief', Object.fromEntries(services), '--detach');
  for (const [name, [, reason]] of Object.entries(claims)) await reasonOf(`thief-${name}`, reason);
  assert.equal(await ask(outside, `tcp:${ip}:7001`), `tcp:7001 ${outside.ip}`);
  assert.equal(await ask(outside, `udp:${ip}:7002`), `udp:7002 ${outside.ip}`);
  await deployer.ctl(['stack', 'delete', 'thief', '--yes']);
});

test('thousands of listeners hide no port from the check', async (t) => {
  const program = `for $port (10000..14999) { socket($all[$port], AF_INET, SOCK_STREAM, 0) or die $!;
    bind($all[$port], sockaddr_in($port, INADDR_ANY)) and listen($all[$port], 1) } sleep`;
  await cluster.first.must(`systemd-run --unit listeners -p LimitNOFILE=6000 perl -MSocket -e ${quote(program)}`);
  t.after(() => cluster.first.must('systemctl stop listeners'));
  await waitFor('the listeners', () => cluster.first.must('ss -Hltn sport = 14999'));
  const rows = [...(await cluster.first.read('/proc/net/tcp')).matchAll(/: 0{8}:(\w{4}) 0{8}:0{4} 0A/g)];
  const last = rows
    .map(([, port = '']) => Number.parseInt(port, 16))
    .findLast((port) => port >= 10_000 && port < 15_000);
  await deployed(deployer, 'hidden', { web: { command: 'tcp:80', ports: [`${last}:80`] } }, '--detach');
  await reasonOf('hidden-web', new RegExp(`^port_taken: 0.0.0.0:${last} is in use by another process`));
  const error = `docker inspect -f '{{.State.Error}}' $(docker ps -aq --filter label=photoncloud.service=hidden-web)`;
  assert.equal(await cluster.first.must(error), '\n', 'Docker has not tried the port');
  await deployer.ctl(['stack', 'delete', 'hidden', '--yes']);
});

test('a DHCP server of the machine serves a neighbour without an address', async (t) => {
  await cluster.first.write(
    '/udhcpd.conf',
    'interface eth0\nstart 198.51.100.9\nend 198.51.100.9\nlease_file /udhcpd.leases\n',
  );
  await cluster.first.must('systemd-run --unit dhcp busybox udhcpd -f -a 1 /udhcpd.conf');
  t.after(() => cluster.first.must('systemctl stop dhcp'));
  assert.match(
    await outside.must('busybox udhcpc -f -q -n -t 60 -T 1 -s /bin/true 2>&1'),
    /lease of 198\.51\.100\.9 obtained/,
  );
});

test("a published UDP port and a neighbour's broadcast from 0.0.0.0 send nothing to a port on loopback", async (t) => {
  const machine = cluster.first;
  await deployed(deployer, 'dhcp', { web: { command: 'udp:80', ports: ['67:80/udp', '7020:80/udp'] } }, '--wait');
  const program = `for (const port of [68, 7021]) require('dgram').createSocket('udp4', (_, from) => console.log(from.port, 'to', port))
    .bind(port, '127.0.0.1', () => console.log('up'))`;
  const receiver = machine.start(`node -e ${quote(program)}`);
  await waitFor('the program to listen', () => receiver.output() === 'up\nup\n');
  const link = { from: '02:00:00:00:00:66', to: 'ff:ff:ff:ff:ff:ff' };
  const frames = [67, 7020].flatMap((port) =>
    [68, 7021].map((from) =>
      openingFrame(link, { protocol: 'udp', source: '0.0.0.0', target: '255.255.255.255', port }, from),
    ),
  );
  const script = `socket(S, 17, 3, 0) or die $!; $link = pack("S n i x12", 17, 0, shift); send(S, pack("H*", $_), 0, $link) or die $! for @ARGV`;
  const attack = async (): Promise<void> => {
    await outside.must(`perl -e ${quote(script)} $(cat /sys/class/net/eth0/ifindex) ${frames.join(' ')}`);
    // Docker's proxy has passed the earlier datagrams when it answers these.
    for (const port of [67, 7020]) await waitFor('the app', () => ask(machine, `udp:127.0.0.1:${port}`));
  };
  for (let round = 0; round < 3; round++) await attack();
  assert.equal(receiver.output(), 'up\nup\n');
  // The control. With Docker 28, no datagram arrives even without the rules.
  if (Number.parseInt(await machine.must("docker version --format '{{.Server.Version}}'")) >= 28) return;
  await machine.must('systemctl stop photoncloud-agent');
  t.after(() => machine.must('systemctl start photoncloud-agent'));
  await machine.must(`nft flush chain inet $(nft list tables | grep -o 'photoncloud_.*') sources`);
  await attack();
  const all = ['67 to 68', '67 to 7021', '7020 to 68', '7020 to 7021'];
  await waitFor('all datagrams without the rules', () => all.every((line) => receiver.output().includes(line)));
});

test('a port on loopback and port 53 need a grant, and only the machine reaches loopback', async () => {
  for (const port of ['127.0.0.1:7010:80', '53:80/udp']) {
    const refused = await deploy(deployer, 'inner', { web: { ports: [port] } }, '--allow-host-access');
    assert.match(refused.stdout + refused.stderr, /port (7010|53) on the machine's loopback address/);
    assert.equal(await readRecord(cluster, 'services/inner-web'), undefined);
  }
  await deployed(
    cluster.admin,
    'inner',
    { web: { command: 'tcp:80', ports: ['127.0.0.1:7010:80'] } },
    '--allow-host-access',
    '--wait',
  );
  await waitFor('the app', async () => (await ask(cluster.first, 'tcp:127.0.0.1:7010')).startsWith('tcp:80 '));
  assert.equal(await ask(outside, `tcp:${cluster.first.ip}:7010`), '');
});

test('Caddy has port 80 only while a route exists', async () => {
  const { ip } = cluster.first;
  await deployer.apply(
    [serviceOf('routed', { routes: [{ host: 'routed.example' }] }, { image: busyboxImage })],
    '--wait',
  );
  const proxy = { web: { command: 'tcp:80', ports: ['80:80'] } };
  assert.match((await deploy(deployer, 'proxy', proxy)).stderr, /port 80 is in use by the reverse proxy/);
  assert.equal(await outside.must(`curl -sS -H 'Host: routed.example' http://${ip}/healthz`), 'ok\n');
  await deployer.ctl(['delete', 'service', 'routed']);
  await waitFor(
    'Caddy to close its port',
    async () => !(await cluster.first.must('ss -Hltnp sport = 80')).includes('caddy'),
  );
  await waitFor('the report of the node', () => deployed(deployer, 'proxy', proxy));
  await answers(outside, `tcp:${ip}:80`, `tcp:80 ${outside.ip}`);
});
