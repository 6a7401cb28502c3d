// A cluster on booted machines, installed as docs/getting-started/install.md says: from the package, with
// `photoncloud-ctl install` and `join`. The first machine runs the embedded store and the controller, and is a node
// too, so most tests need only one. Its environment is prod.
//
//   before(async () => (cluster = await installCluster({ name: 'example', machines: [{ roles: 'ingress' }] })));
//   afterEach((t) => cluster?.explainFailure(t));
//   after(() => cluster?.stop());
//
// cluster.real.test.ts is a whole example. machine.ts has the commands, files and faults of a machine, images.ts its
// images.
// The cluster is `Stored`: `readRecord`, `revokeLease`, `instances` and `readyInstances` work on it, with the admin's
// certificate.
// Unless a test sets options of `install`, the first machine boots from a shared disk: see saved-disks.ts.
// Tests also find the release's Node.js as `node`. Unlike on that page, the leases of nodes are long, so that none
// expires on a busy machine: use `revokeLease`.
import assert from 'node:assert/strict';
import { posix } from 'node:path';
import type { SuiteContext, TestContext } from 'node:test';
import { parse, stringify } from 'smol-toml';
import { longLeaseS, type Output, setTimings } from '#testing/cluster.ts';
import { type Identity, readRecord, revokeLease, type Stored } from '#testing/records.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import type { Manifest } from '#e2e/scenarios/support.ts';
import { quote } from '#install/ssh/shell.ts';
import { defaultWireguardRange, isInRange } from '#model/network/wireguard.ts';
import { installPorts } from '#model/install/installation.ts';
import { createMachines, type Machine, onAll, type Site } from './machine.ts';
import { installPrograms } from './packages.ts';
import { bootSavedDisk } from './saved-disks.ts';
import { chosenSystem, type SystemName } from './systems.ts';

/** Tables of node-agent.toml, such as `{ policy: { logs: false } }`. Each setting replaces that of the file. */
export type AgentSettings = Record<string, Record<string, unknown>>;

export interface MachineSetup {
  /** Host name and node id; default `node-1`, `node-2` and so on. */
  name?: string;
  /** False: the machine gets the programs, but does not join. The first one always joins. */
  joins?: boolean;
  /** As for `node token create`: `ingress`, `zone=a,disk=ssd`. The first machine can have no other role. */
  roles?: string;
  labels?: string;
  agent?: AgentSettings;
}

export interface InstallOptions {
  /** Of the kept journals, in `.work/logs/`. */
  name: string;
  /** Default: one machine. */
  machines?: readonly [MachineSetup, ...MachineSetup[]];
  /** More flags for the store, such as `--quota 128MiB`. */
  storeFlags?: string;
  /** More flags for `install`, such as `--network wireguard`. */
  flags?: string;
  /** Runs on the first machine before `install`. */
  prepare?: (first: Machine) => Promise<void>;
  /** Default: the one that `SYSTEM` names. */
  system?: SystemName;
  /** Whether leases expire as they do by default. Otherwise a node is lost only when the test says so. */
  hasDefaultTimings?: boolean;
  /** Whether `install` runs in a terminal. Only then it prints the invitation of the first admin. */
  hasTerminal?: boolean;
  /** The package of all machines. Default: that of this checkout. */
  deb?: string | undefined;
}

/** A user with an account on the first machine. */
export interface ApiUser {
  /** The account, for `machine.run`. */
  readonly user: string;
  /** Runs photoncloud-ctl, with any exit code. */
  readonly ctl: (args: readonly string[], input?: string) => Promise<Output>;
  /** Runs `apply` with these flags, with any exit code. A record without `kind` is a Service. */
  tryApply(records: readonly Manifest[], ...flags: string[]): Promise<Output>;
  /**
   * The same, but rejects unless it succeeds. Without `--allow-host-access`, root first grants the processes, for all
   * revisions.
   */
  apply(records: readonly Manifest[], ...flags: string[]): Promise<void>;
}

/** A user with direct access to the store. */
export type Operator = ApiUser & Stored & { readonly identity: Identity };

export interface InstalledCluster extends Stored, Site {
  /** Runs the store and the controller. */
  readonly first: Machine;
  /** What `install` has printed. */
  readonly installOutput: string;
  /** The machine with this number, from 1. */
  machine(number: number): Machine;
  /** Root on the first machine, with the certificate of `init`. */
  readonly admin: Operator;
  /**
   * Creates an account without privileges, which is named after the role. An operator gets a certificate as
   * docs/guides/store.md says; others log in to the API with a token.
   */
  addUser(role: 'viewer' | 'deployer' | 'operator'): Promise<ApiUser>;
  /** Changes the agent's settings, and restarts it. */
  configureAgent(machine: Machine, settings: AgentSettings): Promise<void>;
  /** For `afterEach`: prints the journals if the test has failed. */
  explainFailure(test: TestContext | SuiteContext): Promise<void>;
}

const adminFile = '/etc/photoncloud/config.toml';
const agentFile = '/etc/photoncloud/node-agent.toml';

/** Starts the agent of a machine that has joined with `--no-start`. */
export async function startAgent(machine: Machine): Promise<void> {
  // Release 2.0.0 has no rescue page.
  await machine.must(`cd /etc/systemd/system; units=/opt/photoncloud/current/units
    cp $units/photoncloud-agent.service .; install -D -m 644 $units/docker-scope.conf docker-.scope.d/photoncloud.conf
    [ ! -e $units/photoncloud-rescue.service ] || cp $units/photoncloud-rescue.service .
    systemctl enable --now photoncloud-agent`);
}

async function bootWithPrograms(machine: Machine, { deb }: InstallOptions): Promise<void> {
  await machine.boot();
  await installPrograms(machine, deb);
}

/** Boots the first machine and runs `install`, whose output it returns. */
async function installFirst(first: Machine, install: string, options: InstallOptions): Promise<string> {
  const { hasTerminal, prepare, storeFlags } = options;
  await bootWithPrograms(first, options);
  if (storeFlags !== undefined) {
    // `install` keeps these settings.
    const flags = `--listen-client-url https://${first.ip}:2379 ${storeFlags}`;
    await first.write('/etc/photoncloud/store.env', `FLAGS=${flags}\n`);
  }
  await prepare?.(first);
  return first.must(hasTerminal ? `script --quiet --return --command ${quote(install)} /dev/null` : install);
}

/** Boots the first machine from a disk on which `install` has run, and returns what that has printed. */
async function bootInstalledFirst(first: Machine, install: string, system: SystemName): Promise<string> {
  const outputFile = '/var/log/install.out';
  const run = async (): Promise<void> => {
    await installPrograms(first);
    await first.must(`${install} >${outputFile}`);
    // Otherwise the next agent would wait to see whether the previous one renews its lease.
    await first.must('systemctl stop photoncloud-controller photoncloud-agent');
    await revokeLease(await userAt(first, 'root', adminFile), `liveness/${first.name}`);
    // Without their agent, the sidecar and Caddy would delay the shutdown.
    await first.must('systemctl kill --signal=KILL photoncloud-agent');
  };
  await bootSavedDisk(first, { system, key: install, run });

  for (const port of [installPorts.controllerHealth, installPorts.agentHealth])
    await first.waitFor(`port ${port} to report ready`, () => first.must(`curl -fsS 127.0.0.1:${port}/readyz`));
  return first.must(`cat ${outputFile}; rm ${outputFile}`);
}

/** Boots the machines, installs the cluster, and waits until all nodes are active. Every machine has `busyboxImage`. */
export async function installCluster(options: InstallOptions): Promise<InstalledCluster> {
  const { name, machines: setups = [{}], flags = '', system = chosenSystem(), hasDefaultTimings = false } = options;
  const hostnames = setups.map((setup, at) => setup.name ?? `node-${at + 1}`);
  const site = await createMachines(name, hostnames, system);
  const machine = (number: number): Machine =>
    site.machines[number - 1] ?? assert.fail(`the cluster has no machine ${number}`);
  const first = machine(1);
  const [own, ...others] = setups;
  const install = `photoncloud-ctl install --cluster prod ${flags} ${own.roles === 'ingress' ? '' : '--no-ingress'}`;
  const isUsual = !flags && !options.storeFlags && !options.prepare && !options.hasTerminal && !options.deb;
  try {
    let installOutput = '';
    await onAll(site.machines, async (machine) => {
      if (machine !== first) await bootWithPrograms(machine, options);
      else if (isUsual) installOutput = await bootInstalledFirst(first, install, system);
      else installOutput = await installFirst(first, install, options);
    });
    const admin = await userAt(first, 'root', adminFile);
    if (!hasDefaultTimings) await setTimings(admin.ctl, { lease_s: longLeaseS, unfit_after_s: longLeaseS });
    if (own.labels !== undefined)
      await first.must(`photoncloud-ctl node label ${first.name} ${own.labels.replaceAll(',', ' ')}`);
    if (own.agent) await configureAgent(first, own.agent);
    await onAll(others, async (setup, at) => setup.joins === false || joinNode(machine(at + 2), setup, admin));
    const { clusterId, endpoints, identity } = admin;
    return {
      ...site,
      clusterId,
      endpoints,
      identity,
      first,
      installOutput,
      machine,
      admin,
      addUser: (role) => addUser(first, role),
      configureAgent,
      explainFailure: async (test) => {
        if ('passed' in test && !test.passed) process.stderr.write(`${test.name} failed\n${await site.journals()}\n`);
      },
    };
  } catch (error) {
    const journals = await site.journals();
    await site.stop();
    throw new Error(`could not install the cluster: ${(error as Error).message}\n${journals}`, { cause: error });
  }
}

/** Creates a token, and returns the command that `node token create` prints. */
export async function joinCommand(admin: ApiUser, ...flags: string[]): Promise<string> {
  // A new leader publishes its address a moment later.
  return waitFor('a command to join with', async () => {
    const { code, stdout, stderr } = await admin.ctl(['node', 'token', 'create', ...flags]);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  });
}

async function joinNode(machine: Machine, setup: MachineSetup, admin: Operator): Promise<void> {
  const flags = (['roles', 'labels'] as const).flatMap((flag) =>
    setup[flag] === undefined ? [] : [`--${flag}=${setup[flag]}`],
  );
  await machine.must(`${await joinCommand(admin, ...flags)} --no-start`);
  if (setup.agent) await changeSettings(machine, setup.agent);
  await startAgent(machine);
  await waitFor(
    `${machine.name} to be active`,
    async () => (await readRecord(admin, `nodes/${machine.name}`))?.['state'] === 'active',
  );
}

/** Changes the agent's settings, and restarts it. */
export async function configureAgent(machine: Machine, settings: AgentSettings): Promise<void> {
  await changeSettings(machine, settings);
  await machine.must('systemctl restart photoncloud-agent');
}

async function changeSettings(machine: Machine, settings: AgentSettings): Promise<void> {
  const config: Record<string, unknown> = parse(await machine.read(agentFile));
  for (const [table, fields] of Object.entries(settings))
    config[table] = { ...(config[table] as object | undefined), ...fields };
  await machine.must(`cat >${agentFile}`, { input: stringify(config) });
}

export async function addUser(first: Machine, role: string): Promise<ApiUser> {
  const dir = `/home/${role}/access`;
  // Debian has a group `operator` already.
  await first.must(`useradd --create-home --no-user-group ${role}`);
  if (role === 'operator') {
    await first.must(`photoncloud-ctl cluster store credentials --name ${role} --out ${dir}; chown -R ${role} ${dir}`);
    return userAt(first, role, `${dir}/config.toml`);
  }
  const token = await first.must(`photoncloud-ctl user token create --role ${role}`);
  await first.write(`${dir}/ca.crt`, await first.must('photoncloud-ctl cluster cert root'));
  const principal = accountOf(first, role, '');
  const { code, stderr } = await principal.ctl(
    ['login', `${first.ip}:${installPorts.controller}`, '--ca-file', `${dir}/ca.crt`, '--token-file', '-'],
    token,
  );
  assert.equal(code, 0, stderr);
  return principal;
}

async function grantProcesses(first: Machine, records: readonly Manifest[]): Promise<void> {
  const grants = records
    .filter(({ run }) => (run as Manifest | undefined)?.['driver'] === 'process')
    .map(({ name }) => ({ kind: 'Grant', service: name, access: ['process'], later_revisions: true }));
  if (grants.length > 0) await first.must('photoncloud-ctl apply -f -', { input: JSON.stringify(grants) });
}

interface CtlConfig {
  cluster: { cluster_id: string; endpoints: string[]; ca_file: string; cert_file: string; key_file: string };
}

export async function userAt(first: Machine, user: string, configFile: string): Promise<Operator> {
  const { cluster } = parse(await first.read(configFile)) as unknown as CtlConfig;
  const read = async (file: string): Promise<Buffer> =>
    Buffer.from(await first.read(posix.resolve(configFile, '..', file)));
  return {
    ...accountOf(first, user, `PHOTONCLOUD_CONFIG=${configFile}`),
    clusterId: cluster.cluster_id,
    // This process is outside of the mesh, and would send to such an address on the host's own network.
    endpoints: cluster.endpoints.filter((url) => !isInRange(defaultWireguardRange, new URL(url).hostname)),
    identity: {
      ca: await read(cluster.ca_file),
      cert: await read(cluster.cert_file),
      key: await read(cluster.key_file),
    },
  };
}

/** `variables`: more environment variables of photoncloud-ctl. */
function accountOf(first: Machine, user: string, variables: string): ApiUser {
  const env = `${variables} PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s`;
  const ctl: ApiUser['ctl'] = (args, input = '') =>
    first.run(`${env} photoncloud-ctl ${args.map(quote).join(' ')}`, { input, user });
  const tryApply: ApiUser['tryApply'] = (records, ...flags) =>
    ctl(
      ['apply', '-f', '-', ...flags],
      records.map((record) => JSON.stringify({ kind: 'Service', ...record })).join('\n---\n'),
    );
  return {
    user,
    ctl,
    tryApply,
    apply: async (records, ...flags) => {
      if (!flags.includes('--allow-host-access')) await grantProcesses(first, records);
      const { code, stdout, stderr } = await tryApply(records, ...flags);
      assert.equal(code, 0, `apply failed: ${stdout}${stderr}`);
    },
  };
}
