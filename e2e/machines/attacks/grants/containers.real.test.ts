// What Docker's default capabilities give to a deployer's container, and what the host network and processes give to a
// granted one.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import type { Output } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage, compile } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { call, instances, type Manifest, readRecord, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import {
  claimFrames,
  fragmentFrames,
  type Link,
  type Opening,
  openingFrame,
  refusalFrame,
  routerFrame,
} from '#testing/frames.ts';

const image = 'localhost/frames:1';
const caller = '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n"\nenv | grep -o "spiffe://.*"\n';
let cluster: InstalledCluster;
let machine: Machine;
let deployer: ApiUser;

/** Serves /www. `/cgi-bin/caller` answers with the caller's identity, as the sidecar passes it on. */
function web(name: string, port: number, run: Manifest = {}, fields: Manifest = {}): Manifest {
  const command = ['httpd', '-f', '-vv', '-p', String(port), '-h', '/www'];
  return serviceOf(name, { ports: { http: port }, drain_s: 1, ...fields }, { image, command, ...run });
}

const allow = (source: string, target: string): Manifest => ({
  kind: 'MTLSPolicy',
  policy_id: `${source}-${target}`,
  environment: 'prod',
  source_service: source,
  target_service: target,
  access: 'allow',
});

before(async () => {
  cluster = await installCluster({
    name: 'containers',
    machines: [{ roles: 'ingress', agent: { docker: { debug_image: busyboxImage } } }],
  });
  machine = cluster.first;
  deployer = await cluster.addUser('deployer');
  for (const name of ['frames', 'lease'])
    await machine.write(`/root/image/bin/${name}`, await compile(join(import.meta.dirname, `../${name}.c`)), 0o755);
  await machine.write('/root/image/www/cgi-bin/caller', caller, 0o755);
  await machine.write('/root/image/Dockerfile', `FROM ${busyboxImage}\nCOPY . /\n`);
  await machine.must(`docker build -t ${image} /root/image`);
  const volumes = [{ source: '/etc/localtime', target: '/zone', read_only: true }];
  await deployer.apply([web('shop', 8080, { ipv6: true }), web('thief', 8080, { ipv6: true, volumes })]);
  await Promise.all(['shop', 'thief'].map((name) => readyInstances(cluster, name, 1)));
  await waitFor(
    'the IPv6 addresses of the bridges',
    async () => (await machine.must('ip -6 address show tentative scope global up')) === '',
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const idOf = (service: string): string => `$(docker ps -q --filter label=photoncloud.service=${service})`;

const pidOf = async (service: string): Promise<number> =>
  Number(await machine.must(`docker inspect -f '{{.State.Pid}}' ${idOf(service)}`));

/** Runs a line in a service's container, with the rights of its app. */
const inside = (service: string, line: string): Promise<Output> =>
  machine.run(`docker exec ${idOf(service)} sh -c ${quote(line)}`);

interface Attached {
  NetworkID: string;
  MacAddress: string;
  IPAddress: string;
  Gateway: string;
  GlobalIPv6Address: string;
  IPv6Gateway: string;
}

async function networkOf(service: string): Promise<Attached & { bridge: string; link: Link }> {
  const found = JSON.parse(
    await machine.must(`docker inspect -f '{{range .NetworkSettings.Networks}}{{json .}}{{end}}' ${idOf(service)}`),
  ) as Attached;
  const bridge = `br-${found.NetworkID.slice(0, 12)}`;
  return {
    ...found,
    bridge,
    link: { from: found.MacAddress, to: (await machine.read(`/sys/class/net/${bridge}/address`)).trim() },
  };
}

/** The URL of a service's control port. */
const controlOf = async (service: string): Promise<URL> =>
  new URL((await inside(service, 'echo $PHOTONCLOUD_MESH')).stdout);

/** The DNS server of a service's container, and its answer for a name. */
function lookUp(service: string, name: string): Promise<{ dns: string; virtual: string }> {
  return waitFor(`the address of ${name}`, async () => {
    const [, dns, virtual] =
      /Server:\s+(\S+).*Name:.*Address: (\S+)/s.exec((await inside(service, `nslookup -type=a ${name}`)).stdout) ?? [];
    return dns !== undefined && virtual !== undefined && { dns, virtual };
  });
}

/** Shows that it is the agent's table that stops an attack. */
async function withoutTable<T>(attack: () => Promise<T>): Promise<T> {
  const table = 'inet $(nft list tables | grep -o "photoncloud_.*")';
  await machine.must(`systemctl stop photoncloud-agent; nft delete table ${table}`);
  try {
    return await attack();
  } finally {
    await machine.must('systemctl start photoncloud-agent');
    await waitFor('the table', async () => (await machine.run(`nft list table ${table}`)).code === 0);
  }
}

describe('a confined container', () => {
  const send = (frames: readonly string[]): Promise<string> =>
    machine.must(`docker exec ${idOf('thief')} frames ${frames.join(' ')}`);

  test('raw frames take no address of another service, and reach neither its ports nor loopback, also with VLAN tags', async () => {
    const [thief, shop, control] = await Promise.all([networkOf('thief'), networkOf('shop'), controlOf('shop')]);
    const { dns, virtual } = await lookUp('thief', 'shop');
    const own = thief.IPAddress;
    const own6 = thief.GlobalIPv6Address;
    const port = Number(control.port);
    const attacks: Record<string, Opening> = {
      'a call as its container': { protocol: 'tcp', source: shop.IPAddress, target: virtual, port: 80 },
      'a call as a process': { protocol: 'tcp', source: virtual, target: virtual, port: 80 },
      'a query as its container': { protocol: 'udp', source: shop.IPAddress, target: dns, port: 53 },
      'its control port as its container': { protocol: 'tcp', source: shop.IPAddress, target: control.hostname, port },
      'its control port': { protocol: 'tcp', source: own, target: control.hostname, port },
      'UDP to its gateway': { protocol: 'udp', source: own, target: shop.Gateway, port },
      loopback: { protocol: 'tcp', source: own, target: '127.0.0.1', port: 22 },
      'IPv6 as its container': { protocol: 'udp', source: shop.GlobalIPv6Address, target: thief.IPv6Gateway, port },
      'IPv6 whose answer goes to loopback': { protocol: 'udp', source: '::', target: thief.IPv6Gateway, port },
      'its IPv6 gateway': { protocol: 'tcp', source: own6, target: shop.IPv6Gateway, port },
    };
    const honest: Record<string, Opening> = {
      'an honest call': { protocol: 'tcp', source: own, target: virtual, port: 80 },
      'honest IPv6': { protocol: 'udp', source: own6, target: thief.IPv6Gateway, port },
      'an honest query': { protocol: 'udp', source: own, target: dns, port: 53 },
    };
    const tagged = (openings: Record<string, Opening>) =>
      [[], [0x8100], [0x88a8, 0x8100]].flatMap((tags) =>
        Object.entries(openings).map(([name, opening]) => ({ name: `${name}, ${tags.length} tags`, opening, tags })),
      );
    const all = [...tagged(attacks), ...tagged(honest)];
    // The kernel's own checks are off, as on some machines. The test's table comes after all others, and notes the
    // source ports.
    await machine.must(`cd /proc/sys/net/ipv4/conf; echo 0 | tee all/rp_filter ${thief.bridge}/rp_filter
      echo 1 | tee ${thief.bridge}/{route_localnet,accept_local}
      nft 'table inet seen { set ports { type inet_service; flags dynamic; }
        chain input { type filter hook input priority 200; iifname ${thief.bridge} meta l4proto { tcp, udp } add @ports { th sport }; }; }'`);
    const arriving = async (first: number): Promise<string[]> => {
      await send(all.map(({ opening, tags }, at) => openingFrame({ ...thief.link, tags }, opening, first + at)));
      return waitFor('the last frame', async () => {
        const ports = (await machine.must('nft list set inet seen ports')).match(/\d+/g)?.map(Number) ?? [];
        return (
          ports.includes(first + all.length - 1) &&
          all.filter((_, at) => ports.includes(first + at)).map(({ name }) => name)
        );
      });
    };
    const namesOf = (list: typeof all): string[] => list.map(({ name }) => name);
    assert.deepEqual(await arriving(1000), namesOf(tagged(honest)));
    assert.deepEqual(await withoutTable(() => arriving(2000)), namesOf(all));
  });

  test('after forged ARP and neighbour advertisements, it still sees no packet of another service', async () => {
    const [thief, shop] = await Promise.all([networkOf('thief'), networkOf('shop')]);
    const sniffer = machine.start(`docker exec ${idOf('thief')} frames`);
    await waitFor('the sniffer', () => sniffer.output().includes('ready'));
    const fetch = (host: string, word: string): Promise<string> =>
      machine.must(`curl -sSg --max-time 60 'http://${host}:8080/healthz?${word}'`);
    const callShop = async (): Promise<void> => {
      for (const host of [shop.IPAddress, `[${shop.GlobalIPv6Address}]`])
        assert.equal(await fetch(host, 'secret'), 'ok\n');
      assert.equal(
        (await inside('shop', `wget -qO- http://${shop.Gateway}:22/secret 2>&1`)).stdout.includes('SSH'),
        true,
      );
    };
    await callShop();
    const claims = [
      ...[shop.IPAddress, shop.Gateway].flatMap((source) =>
        [shop.Gateway, thief.Gateway].map((target) => ({ source, target })),
      ),
      ...[shop.IPv6Gateway, thief.IPv6Gateway, 'ff02::1'].map((target) => ({ source: shop.GlobalIPv6Address, target })),
    ];
    await send(claims.flatMap((claim) => claimFrames(thief.link, claim)));
    // The machine has believed it, but only for the bridge of the thief.
    assert.match(
      await machine.must(`ip neighbour show ${shop.IPAddress} dev ${thief.bridge}`),
      new RegExp(thief.MacAddress),
    );
    await callShop();
    await fetch(thief.IPAddress, 'own-packet');
    await waitFor('its own packet', () => sniffer.output().includes('own-packet'));
    await inside('thief', 'kill $(pidof frames)');
    assert.doesNotMatch((await sniffer.ended).stdout, /secret/);
  });

  test('it gets no broadcast that a user of the machine sends to its interface, past the bridge', async () => {
    const index = Number((await inside('thief', 'cat /sys/class/net/eth0/iflink')).stdout);
    const sniffer = machine.start(`docker exec ${idOf('thief')} frames`);
    await waitFor('the sniffer', () => sniffer.output().includes('ready'));
    const broadcast = (text: string): Promise<string> => {
      // 62 is SO_BINDTOIFINDEX.
      const script = `socket(S, AF_INET, SOCK_DGRAM, 0); setsockopt(S, SOL_SOCKET, SO_BROADCAST, 1);
        setsockopt(S, SOL_SOCKET, 62, ${index}) or die $!; print send(S, "${text}", 0, sockaddr_in(9, INADDR_BROADCAST)) ? "sent" : $!`;
      return machine.must(`setpriv --reuid=65534 --regid=65534 --clear-groups perl -MSocket -e ${quote(script)}`);
    };
    assert.equal(await broadcast('with-table'), 'Operation not permitted');
    assert.equal(await withoutTable(() => broadcast('without-table')), 'sent');
    await waitFor('the broadcast', () => sniffer.output().includes('without-table'));
    await inside('thief', 'kill $(pidof frames)');
    assert.doesNotMatch((await sniffer.ended).stdout, /with-table/);
  });

  test('it does not become the router of the machine', async () => {
    const { bridge, link } = await networkOf('thief');
    await machine.must(`echo 2 >/proc/sys/net/ipv6/conf/${bridge}/accept_ra`);
    const advertise = async (): Promise<string> => {
      await send([[], [0x8100]].map((tags) => routerFrame({ ...link, tags })));
      // An answer to a later packet shows that the machine has read the frames.
      await inside('thief', `ping -c 1 ${machine.ip}`);
      return machine.must('ip -6 route show default');
    };
    assert.equal(await advertise(), '');
    assert.match(await withoutTable(advertise), /via fe80::66/);
    await machine.must('ip -6 route flush default');
  });

  test('neither a link-local address of the bridge nor an IPv4 source in IPv6 leads a frame or a fragment around the rules', async () => {
    const [thief, shop] = await Promise.all([networkOf('thief'), networkOf('shop')]);
    const around = { ...thief.link, to: '01:80:c2:00:00:0e' };
    const datagram = (source: string, target = machine.ip): Opening => ({
      protocol: 'udp',
      source,
      target,
      port: 7000,
    });
    await machine.must(`echo 0 | tee /proc/sys/net/ipv4/conf/{all,veth*}/rp_filter
      nft 'table inet around { set ports { type inet_service; flags dynamic; }
        chain input { type filter hook input priority 200; udp dport 7000 add @ports { udp sport }; }; }'
      ip netns add near; ip link add eth-near type veth peer eth0 netns near; ip link set eth-near up; ip -n near link set eth0 up`);
    const arriving = async (first: number): Promise<number[]> => {
      // Docker's proxy would carry the answer to ::1.
      const mapped = datagram('::ffff:0:0', 'ff02::1');
      await machine.must(
        `ip netns exec near /root/image/bin/frames ${openingFrame({ ...around, to: '33:33:00:00:00:01' }, mapped, first)}`,
      );
      await send([
        openingFrame(around, datagram(shop.IPAddress), first + 1),
        openingFrame(around, datagram(shop.GlobalIPv6Address, 'ff02::1'), first + 2),
        // Joined, they have the Ethernet header of the first fragment, and the interface of the last one.
        ...fragmentFrames({ ...thief.link, tags: [0x8100] }, around, datagram(shop.IPAddress), first + 3),
        openingFrame(thief.link, datagram(thief.IPAddress), first + 4),
      ]);
      return waitFor('the last frame', async () => {
        const ports =
          (await machine.must('nft list set inet around ports')).match(/\d+/g)?.map((port) => Number(port) - first) ??
          [];
        return ports.includes(4) && [0, 1, 2, 3, 4].filter((at) => ports.includes(at));
      });
    };
    assert.deepEqual(await arriving(1000), [4]);
    assert.deepEqual(await withoutTable(() => arriving(2000)), [0, 1, 2, 3, 4]);
  });

  test('on an internal network, it sends nothing out in an ICMP error', async () => {
    await deployer.apply([web('closed', 8080, { internal: true })]);
    await readyInstances(cluster, 'closed', 1);
    const flow = { protocol: 'udp', source: '192.0.2.2', target: '192.0.2.1', port: 7999 } as const;
    await machine.must(`ip netns add far; ip link add eth-far type veth peer eth0 netns far
      ip address add ${flow.target}/30 dev eth-far; ip link set eth-far up; ip -n far address add ${flow.source}/30 dev eth0; ip -n far link set eth0 up
      ip netns exec far nft 'table inet seen { chain in { type filter hook prerouting priority raw; icmp type destination-unreachable counter; }; }'
      nft 'table inet quiet { chain output { type filter hook output priority 0; ip daddr ${flow.source} drop; }; }'
      ip netns exec far node -e "const s = require('dgram').createSocket('udp4'); s.bind(5555, () => s.send('x', ${flow.port}, '${flow.target}', () => s.close()))"`);
    const sendError = async (service: string): Promise<void> => {
      const { IPAddress: source, link } = await networkOf(service);
      await machine.must(`docker exec ${idOf(service)} frames ${refusalFrame(link, source, flow, 5555)}`);
    };
    for (const service of ['closed', 'thief']) await sendError(service);
    await withoutTable(() => sendError('thief'));
    const arrived = async () =>
      /packets ([1-9]\d*)/.exec(await machine.must('ip netns exec far nft list table inet seen'))?.[1];
    assert.equal(await waitFor('the error without the rules', arrived), '1');
  });

  test('over IPv6, it reaches no container that the cluster did not start', async () => {
    await machine.must(`docker network create --ipv6 --subnet fd00:dead::/64 foreign
      docker run -d --name foreign --network foreign --ip6 fd00:dead::5 --entrypoint httpd ${image} -f -p 8080 -h /www`);
    // From version 27, Docker's own rules would drop the packets first.
    await machine.must(`ip6tables -t raw -I PREROUTING -d fd00:dead::5 -j ACCEPT
      for side in -s -d; do ip6tables -I FORWARD $side fd00:dead::5 -j ACCEPT; done`);
    const url = 'http://[fd00:dead::5]:8080/healthz';
    await waitFor('the container', () => machine.must(`curl -sSg '${url}'`));
    assert.match((await inside('thief', `wget -qO- '${url}'`)).stderr, /refused/);
    assert.equal((await withoutTable(() => inside('thief', `wget -qO- '${url}'`))).stdout, 'ok\n');
    await machine.must('docker rm -f foreign');
  });

  test('it blocks no reader of a file that it shares with the machine or with other services', async () => {
    assert.equal((await inside('thief', 'lease /etc/resolv.conf /zone /etc/hostname')).stdout, '/etc/hostname\n');
  });

  test('a device that it creates does not open there', async () => {
    // /dev/fuse replaces a disk, which machines of tests may not have.
    const probe = (path: string): string => `head -c 0 <${path} && echo opened`;
    assert.equal((await inside('thief', 'mknod -m 666 /device c 10 229')).code, 0);
    assert.match((await inside('thief', probe('/device'))).stderr, /Operation not permitted/);
  });
});

describe('a container on the host network', () => {
  const onHost = { network: 'host' };
  const callerAt = (target: string): string => `wget -qO- http://${target}/cgi-bin/caller`;
  /** The service as which a call arrives; empty if it is refused. */
  const nameIn = ({ stdout }: Output): string => /service\/([\w-]+)/.exec(stdout)?.[1] ?? '';
  const arrivesAs = (from: string, line: string, name: string): Promise<boolean> =>
    waitFor(`a call of ${from} as ${name}`, async () => nameIn(await inside(from, line)) === name);
  const viaControl = (control: URL, target: string): string => `http_proxy=${control.origin} ${callerAt(target)}`;

  before(async () => {
    const services = [
      web('home', 8123, { ...onHost, sandbox: { cap_drop: ['NET_RAW'] } }, { routes: [{ host: 'home.example' }] }),
      web('meter', 9555, { ...onHost, pid: 'host', user: '70' }),
    ];
    const refused = await deployer.tryApply(services);
    assert.equal(refused.code, 2, refused.stderr);
    const calls = [
      allow('home', 'shop'),
      allow('meter', 'shop'),
      allow('shop', 'home'),
      allow('meter', 'home'),
      allow('ingress', 'home'),
    ];
    await cluster.admin.apply([...services, ...calls], '--allow-host-access');
    await Promise.all(['home', 'meter'].map((name) => readyInstances(cluster, name, 1)));
  });

  test('it is reached by name as its policies say, by its route, and at its own port', async () => {
    await arrivesAs('shop', callerAt('home'), 'shop');
    assert.match((await inside('thief', callerAt('home'))).stderr, /403/);
    await waitFor(
      'the route',
      async () => (await call({ host: machine.ip, port: 80 }, 'home.example', '/healthz')).body === 'ok\n',
    );
    assert.equal((await call({ host: machine.ip, port: 8123 }, 'home', '/healthz')).body, 'ok\n');
    assert.match((await cluster.admin.ctl(['logs', 'home'])).stdout, /cgi-bin\/caller/);
  });

  test('port-forward leads to it, and to no other port of the machine', async () => {
    const config = 'PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml';
    const forwarder = machine.start(
      `echo $$ >/tmp/forwarder; ${config} exec photoncloud-ctl port-forward home 18123:8123`,
    );
    await waitFor(
      'the tunnel',
      async () => (await machine.run('curl -s http://127.0.0.1:18123/healthz')).stdout === 'ok\n',
    );
    await machine.must('kill $(cat /tmp/forwarder)');
    await forwarder.ended;
    const other = machine.start(`echo $$ >/tmp/forwarder; ${config} exec photoncloud-ctl port-forward home 18022:22`);
    await waitFor('the refusal', async () => {
      assert.doesNotMatch((await machine.run('busybox nc 127.0.0.1 18022')).stdout, /SSH/);
      return other.output().includes('does not listen on port 22');
    });
    await machine.run('kill $(cat /tmp/forwarder)');
    await other.ended;
  });

  test('two such services call by name, each under its own identity, and no user of the machine gets it', async () => {
    for (const name of ['home', 'meter']) {
      await arrivesAs(name, callerAt('shop'), name);
      await arrivesAs(name, viaControl(await controlOf(name), 'shop'), name);
    }
    await arrivesAs('meter', callerAt('home'), 'meter');
    const { virtual } = await lookUp('home', 'shop');
    await arrivesAs('home', callerAt(virtual), 'home');
    const control = await controlOf('meter');
    // The same users as in the containers.
    const asMeter = 'setpriv --reuid=70 --regid=0 --clear-groups';
    for (const line of [
      `busybox ${callerAt(virtual)}`,
      `${asMeter} busybox ${callerAt(virtual)}`,
      `${asMeter} env http_proxy=${control.origin} busybox ${callerAt('shop')}`,
    ])
      assert.equal(nameIn(await machine.run(line)), '', line);
  });

  test('without NET_RAW, its root reaches no container and no control port of another service', async () => {
    const shop = await networkOf('shop');
    const lines = [viaControl(await controlOf('meter'), 'shop'), `wget -qO- http://${shop.IPAddress}:8080/healthz`];
    for (const line of lines) {
      assert.equal((await machine.run(line.replace('wget', 'busybox wget'))).code, 0, `root of the machine: ${line}`);
      assert.match((await inside('home', line)).stderr, /refused|unreachable/, line);
    }
    assert.match((await inside('home', viaControl(await controlOf('shop'), 'home'))).stderr, /refused|unreachable/);
  });

  test('a shell beside it calls as the app, and has no more rights on the machine', async () => {
    const shell = (service: string, line: string): Promise<Output> =>
      cluster.admin.ctl(['exec', '--debug', service, '--', 'sh', '-c', line]);
    assert.equal(nameIn(await shell('home', callerAt('shop'))), 'home');
    assert.match((await shell('home', viaControl(await controlOf('meter'), 'shop'))).stderr, /refused/);
    const { stdout, stderr } = await shell(
      'meter',
      `cat /proc/1/comm /proc/${await pidOf('meter')}/root/www/healthz /proc/1/root/etc/shadow; kill -0 1`,
    );
    assert.equal(stdout, 'systemd\nok\n');
    assert.match(stderr, /shadow.*Permission denied\n.*Operation not permitted/);
  });

  test('another program at its port gets none of its calls', async () => {
    await machine.must(`systemctl stop photoncloud-agent; docker kill ${idOf('home')}
      mkdir /tmp/impostor; echo forged >/tmp/impostor/healthz; systemd-run --unit impostor --uid nobody busybox httpd -f -p 8123 -h /tmp/impostor`);
    await waitFor(
      'the impostor',
      async () => (await machine.run('curl -s http://127.0.0.1:8123/healthz')).stdout === 'forged\n',
    );
    assert.match((await inside('shop', 'wget -O- http://home/healthz')).stderr, /HTTP\/1.1 50[23]/);
    await machine.must('systemctl stop impostor; systemctl start photoncloud-agent');
    await arrivesAs('shop', callerAt('home'), 'shop');
  });

  test('a program of the machine at its port does not make it ready', async () => {
    const controllerPort = 8442;
    await cluster.admin.apply(
      [
        web(
          'late',
          controllerPort,
          { ...onHost, command: ['sleep', '77776'] },
          { health: { path: '/healthz', interval_s: 1, start_period_s: 1 } },
        ),
      ],
      '--allow-host-access',
    );
    await waitFor('the reason', async () =>
      /port 8442 is in use by another process/.test(JSON.stringify(await instances(cluster, 'late'))),
    );
    assert.equal((await machine.run(`curl -fs http://127.0.0.1:${controllerPort}/healthz`)).code, 0);
  });

  test('a second service with the same port is not placed on the node', async () => {
    await cluster.admin.apply([web('twin', 8123, onHost, { mesh_mode: 'none' })], '--allow-host-access');
    await waitFor('the reason', async () => /uses port 8123/.test((await cluster.admin.ctl(['why', 'twin'])).stdout));
    assert.deepEqual(await instances(cluster, 'twin'), []);
  });

  test("after a reboot, it has its identity again, also with systemd as Docker's cgroup driver", async () => {
    const identities = async (): Promise<void> => {
      for (const name of ['home', 'meter']) await arrivesAs(name, callerAt('shop'), name);
    };
    // A shutdown would wait 90 seconds for apps that ignore SIGTERM.
    await machine.cutPower();
    await machine.boot();
    await identities();
    await machine.must(`systemctl stop photoncloud-agent; docker rm -f $(docker ps -aq)
      echo '{ "exec-opts": ["native.cgroupdriver=systemd"] }' >/etc/docker/daemon.json`);
    await machine.reboot();
    await identities();
    assert.match(await machine.read(`/proc/${await pidOf('home')}/cgroup`), /^0::.*slice\/docker-\w+\.scope$/m);
    assert.doesNotMatch(JSON.stringify(await readRecord(cluster, `nodes/${machine.name}`)), /isolation_off/);
  });
});
