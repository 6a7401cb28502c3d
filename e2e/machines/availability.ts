// A shop on three machines that should survive the loss of any one, its clients, and the faults that the tests cause.
// The clients are in a namespace of their own. Each write passes the floating address, a route, an app and the
// database.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { entering } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import type { ListedServer } from '#ops/databases/servers.ts';
import { addAptPostgres, aptPostgresImage, serveApt } from './apt.ts';
import { type InstalledCluster, installCluster } from './cluster.ts';
import { containerOf, wait } from './databases.ts';
import { type Machine, onAll } from './machine.ts';
import { trustSsh } from './packages.ts';
import { etcdProgram } from './systems.ts';
import { setFloatingAddress, settledHolder } from './floating-address.ts';

/** Responds to `/NUMBER` with 200 only after the database has committed that number, and to `/0` without a write. */
const app = String.raw`use IO::Socket::INET; $SIG{CHLD} = 'IGNORE';
my $server = IO::Socket::INET->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1) or die;
while (1) {
  my $client = $server->accept or next;
  next if fork;
  $SIG{CHLD} = 'DEFAULT';
  my ($number) = <$client> =~ m{^GET /(\d+)};
  while (<$client>) { last if /^\r$/ }
  my $failed = $number && system 'timeout', '--signal=KILL', '10', "/usr/lib/postgresql/$ENV{PG_MAJOR}/bin/psql", $ENV{URL}, '-Xqc', "INSERT INTO writes VALUES ($number)";
  print $client 'HTTP/1.1 ', $failed ? '500 Failed' : '200 OK', "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
  exit;
}`;

export const shopApp = {
  name: 'shop',
  replicas: 3,
  ports: { http: 8080 },
  protocol: 'http',
  placement: { spread: 'node.id' },
  drain_s: 5,
  databases: [{ server: 'main', env: 'URL' }],
  routes: [{ host: 'shop.example' }],
  run: { image: aptPostgresImage, init: true, command: ['perl', '-e', app], stop_signal: 'SIGTERM' },
};

/**
 * Writes the numbers from its second argument on, at the address in the first, and prints those that were acknowledged.
 */
const client = `const [, host, first] = process.argv;
let number = Number(first);
setInterval(() => {
  const own = ++number;
  const options = { host, path: '/' + own, headers: { host: 'shop.example' }, agent: false, signal: AbortSignal.timeout(3000) };
  require('node:http').get(options, (response) => response.resume().statusCode === 200 && console.log(own)).on('error', () => {});
}, 400);`;

export interface Writer {
  /** The acknowledged numbers, each with the time of its response. */
  readonly acknowledged: { number: number; atMs: number }[];
  /** Waits until writes that begin after the call are acknowledged. */
  writesAgain(): Promise<void>;
  stop(): void;
}

/** Returns the longest pause between these times, in seconds. */
export const maxGapS = (timesMs: readonly number[]): number =>
  Math.max(...timesMs.slice(1).map((ms, at) => ms - (timesMs[at] ?? ms))) / 1000;

let writers = 0;

/** Starts a client. `enter`: the command line that runs a program in its network. */
export function startWriter(address: string, enter: (command: string[]) => string[]): Writer {
  const [program = '', ...args] = enter([process.execPath, '-e', client, address, String(++writers * 1e6)]);
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const acknowledged: Writer['acknowledged'] = [];
  createInterface(child.stdout).on('line', (line) =>
    acknowledged.push({ number: Number(line), atMs: performance.now() }),
  );
  return {
    acknowledged,
    // More than can be under way.
    writesAgain: async () => {
      const enough = acknowledged.length + 12;
      await waitFor('acknowledged writes', () => acknowledged.length >= enough);
    },
    stop: () => void child.kill(),
  };
}

/** The commands of an operator on a machine of the control plane. */
export function operatorOn(machine: Machine) {
  async function ctl(...args: string[]): Promise<string> {
    const { code, stderr, stdout } = await machine.run(
      `PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl ${args.map(quote).join(' ')}`,
    );
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  }
  const server = async (): Promise<ListedServer> =>
    (JSON.parse(await ctl('db', 'list', '-o', 'json')) as ListedServer[])[0] ?? assert.fail();
  const sql = async (text: string): Promise<string> =>
    (await ctl('db', 'shell', 'main', '-d', 'app_shop', '--', '-XAtqc', text)).trim();
  return {
    ctl,
    server,
    sql,
    /** Waits until all members are ready, and returns the node of the primary. */
    redundant: (): Promise<string> =>
      waitFor('three ready members', async () => {
        const { members = [], state } = await server();
        assert.deepEqual(
          [state, ...members.map(({ role = '' }) => role).sort()],
          ['ready', 'primary', 'standby', 'standby'],
        );
        return members.find(({ role }) => role === 'primary')?.node_id;
      }),
    /** A write that a second primary has acknowledged would be missing too. */
    assertNoWriteIsLost: async (...all: Writer[]): Promise<void> => {
      const numbers = all.flatMap(({ acknowledged }) => acknowledged.map(({ number }) => number));
      const stored = new Set((await waitFor('the rows', () => sql('SELECT id FROM writes'))).split('\n').map(Number));
      assert.deepEqual(
        numbers.filter((number) => !stored.has(number)),
        [],
      );
    },
  };
}

/**
 * Stops the primary on this machine with `act`, and asserts that it has handed over before, instead of leaving that to
 * a failover.
 */
export async function switchingOver<T>(machine: Machine, act: () => Promise<T>): Promise<T> {
  const log = machine.start(`docker logs --follow ${containerOf('main')}`);
  await waitFor('the log of the primary', () => log.output() !== '');
  const result = await act();
  await log.ended;
  assert.match(log.output().slice(-20_000), /Patroni has switched over/);
  return result;
}

export const smallServer = ['--cpu=600', '--memory=512'];

export interface Shop {
  cluster: InstalledCluster;
  /** The floating address. */
  address: string;
  /** Writes through the floating address. */
  writer: Writer;
  /**
   * Causes a fault, waits for writes, repairs the machine, and waits until the cluster would survive the next fault.
   */
  survive(fault: keyof typeof faults, machine: Machine): Promise<void>;
  /** Does that on each machine. The first one has the primary, so that at least one failover happens. */
  surviveOnEach(fault: keyof typeof faults): Promise<void>;
  /** Waits until the cluster would survive a fault. */
  healed(): Promise<void>;
  stop(): Promise<void>;
}

interface Others {
  others: Machine[];
  writer: Writer;
}

/** Each returns its repair. */
export const faults = {
  'loses its power': async (machine: Machine) => machine.cutPower().then(() => () => machine.boot()),
  'loses its power while the store is down': async (machine: Machine, { others, writer }: Others) => {
    await onAll([machine, ...others], (machine) => machine.must('systemctl stop photoncloud-etcd'));
    const [list, doctor] = await Promise.all(
      ['control-plane list', 'doctor store'].map((line) => machine.run(`photoncloud-ctl ${line}`)),
    );
    assert.match(list?.stderr ?? '', /no member of the store responds/);
    assert.equal(doctor?.code, 1, doctor?.stdout);
    await writer.writesAgain();
    await machine.cutPower();
    await writer.writesAgain();
    await onAll(others, (machine) => machine.must('systemctl start --no-block photoncloud-etcd'));
    return () => machine.boot();
  },
  'is cut off': async (machine: Machine) => machine.disconnect().then(() => () => machine.reconnect()),
  'receives nothing': async (machine: Machine) => {
    await machine.must(
      "nft 'table ip deaf { chain in { type filter hook prerouting priority -400; iifname eth0 drop; }; }'",
    );
    return () => machine.must('nft delete table ip deaf');
  },
  'is frozen': (machine: Machine) => machine.freeze(),
  'is drained': async (machine: Machine) => {
    await operatorOn(machine).ctl('node', 'drain', machine.name, wait);
    return () => operatorOn(machine).ctl('node', 'uncordon', machine.name);
  },
  'is rebooted': async (machine: Machine, { others: [other = machine] }: Others) => {
    const off = machine.untilOff();
    const command = operatorOn(other).ctl('node', 'reboot', machine.name, '--yes');
    await Promise.race([off, command.then(assert.fail)]);
    return () => Promise.all([machine.boot(), command]);
  },
};

const plannedFaults: (keyof typeof faults)[] = ['is drained', 'is rebooted'];

/** Installs three machines, and runs the commands of docs/guides/high-availability.md. `prepare`: runs before them. */
export async function openShop(name: string, prepare?: (cluster: InstalledCluster) => Promise<void>): Promise<Shop> {
  const cluster = await installCluster({ name, machines: [{ roles: 'ingress' }, {}, {}], hasDefaultTimings: true });
  const { first, machines, net } = cluster;
  const apt = await serveApt(net.gateway);
  const address = net.address(100);
  const started: Writer[] = [];
  const stop = async (): Promise<void> => {
    for (const writer of started) writer.stop();
    await Promise.all([apt.stop(), cluster.stop()]);
  };
  const healed = async (): Promise<void> => {
    const { ctl, redundant } = operatorOn(first);
    await redundant();
    await waitFor('no single point of failure', async () => {
      const findings = await ctl('doctor', 'availability');
      return findings.startsWith('PASS') || assert.fail(findings);
    });
    await settledHolder(cluster.admin, 2);
  };
  try {
    const { ctl, sql } = operatorOn(first);
    await prepare?.(cluster);
    await Promise.all([addAptPostgres(machines, apt), trustSsh(first, machines.slice(1))]);
    await ctl('cluster', 'control-plane', 'add', 'node-2', 'node-3', '--etcd', etcdProgram, '--yes');
    assert.equal((await setFloatingAddress(cluster.admin, address)).code, 0);
    const created = await ctl('db', 'create', aptPostgresImage, 'main', '--replicas=3', ...smallServer, '--wait=900s');
    assert.match(created, /^No single point of failure/m);
    await first.must(`photoncloud-ctl apply -f - ${wait}`, { input: JSON.stringify({ kind: 'Service', ...shopApp }) });
    await sql('CREATE TABLE writes (id int)');
    const { netns } = await net.addHost('client', 50);
    const writer = startWriter(address, (command) => [...entering(netns), ...command]);
    started.push(writer);
    await Promise.all([writer.writesAgain(), healed()]);
    const survive: Shop['survive'] = async (fault, machine) => {
      // No client outside reaches a machine that is cut off, so this one tries its routes from inside.
      const inside = startWriter(machine.ip, (command) => machine.commandLine(['node', ...command.slice(1)]));
      started.push(inside);
      const [primary] = await Promise.all([operatorOn(first).redundant(), inside.writesAgain()]);
      const from = writer.acknowledged.length - 1;
      const others = machines.filter((candidate) => candidate !== machine);
      const cause = (): Promise<() => Promise<unknown>> => faults[fault](machine, { others, writer });
      const repair = await (plannedFaults.includes(fault) && primary === machine.name
        ? switchingOver(machine, cause)
        : cause());
      await writer.writesAgain();
      // Otherwise the records from before the fault would pass for its end.
      const other = operatorOn(others[0] ?? first);
      await waitFor('the server to be degraded', async () => (await other.server()).state === 'degraded');
      await other.assertNoWriteIsLost(...started);
      await repair();
      await healed();
      await writer.writesAgain();
      inside.stop();
      const gapS = maxGapS(writer.acknowledged.slice(from).map(({ atMs }) => atMs));
      process.stderr.write(`${machine.name} ${fault}: the longest gap for writes was ${gapS.toFixed(1)} s\n`);
      await operatorOn(first).assertNoWriteIsLost(...started);
    };
    const surviveOnEach: Shop['surviveOnEach'] = async (fault) => {
      const primary = await operatorOn(first).redundant();
      for (const machine of machines.toSorted((a, b) => Number(b.name === primary) - Number(a.name === primary)))
        await survive(fault, machine);
    };
    return { cluster, address, writer, survive, surviveOnEach, healed, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
