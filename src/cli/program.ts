// Defines the command line of photoncloud-ctl: parses it, opens the store, and runs one command.
// Guarantees: uses arguments, environment, stdin, terminal and signals only through Host, never ends the process, and
// closes the store after the command.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type Command, CommanderError, Option } from '@commander-js/extra-typings';
import { programName } from '#model/core/command-table.ts';
import type { UserIdentityOptions } from '#api/user-identity.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { ClusterSection } from '#platform/config.ts';
import { systemRandom } from '#platform/random.ts';
import { version } from '#platform/version.ts';
import { asPhotonError, exitCodes } from '#model/core/errors.ts';
import { type StoreOptions, storeOptions } from '#store/options.ts';
import { withFormatGuard } from '#store/format-guard.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { chooseApi, refuseOtherCluster } from './api/logins.ts';
import { auditKeyFile, openOperatorChain } from '#cli/core/audit-key.ts';
import { addCertCommands } from '#cli/certificates/index.ts';
import { addClusterCommands } from '#cli/install/cluster.ts';
import {
  type Context,
  type DirectContext,
  limitStore,
  type OutputFormat,
  type StoreContext,
} from '#cli/core/context.ts';
import type { Terminal } from '#platform/terminal.ts';
import { addAuditCommands } from '#cli/access/audit.ts';
import { addBackupCommands } from '#cli/backups/index.ts';
import { addAuthCommands } from '#cli/access/auth.ts';
import { addNodeCommands } from '#cli/nodes/index.ts';
import {
  clusterOf,
  configFileFor,
  type Environment,
  type GlobalFlags,
  resolveSettings,
  type Settings,
} from '#cli/core/options.ts';
import { stateDirectory } from '#platform/user-directories.ts';
import { addStoreCommands, explainDenied } from '#cli/store/index.ts';
import { createCommand, type Runner, type Runners } from '#cli/core/command.ts';
import { addAlertCommands } from '#cli/explain/alert.ts';
import { addApplyCommand } from '#cli/records/apply.ts';
import { addDatabaseCommands } from '#cli/databases/db.ts';
import { type Streams } from '#cli/apps/debug.ts';
import { addCompletionCommands } from '#cli/completion/index.ts';
import { addUserCommands } from '#cli/access/users.ts';
import { addCredentialCommands, addDashboardCommand } from '#cli/access/credentials.ts';
import { addDeleteCommand } from '#cli/records/delete.ts';
import { addDescribeCommand } from '#cli/explain/describe.ts';
import { addDoctorCommand } from '#cli/explain/doctor/index.ts';
import { addEditCommand } from '#cli/records/edit.ts';
import { addEventsCommand } from '#cli/explain/events.ts';
import { addGetCommand } from '#cli/records/get.ts';
import { addGrantCommands } from '#cli/grants/grant.ts';
import { addImageCommands } from '#cli/images/image.ts';
import { addInitCommand } from '#cli/install/init.ts';
import { addInstallCommands } from '#cli/install/install.ts';
import type { InstallHost } from '#install/context.ts';
import { addLoginCommands } from '#cli/access/login.ts';
import { addMeshCommands } from '#cli/network/mesh.ts';
import { addPolicyCommands } from '#cli/network/policy.ts';
import { addJobCommands } from '#cli/jobs/job.ts';
import { addProblemsCommand } from '#cli/explain/problems.ts';
import { addMaintenanceCommands } from '#cli/reboots/maintenance.ts';
import { addLogForwardingCommands } from '#cli/logs/forwarding.ts';
import { addLogsCommand } from '#cli/logs/index.ts';
import { addPortForwardCommand } from '#cli/network/port-forward/index.ts';
import { addRegistryCommands } from '#cli/images/registry.ts';
import { addRolloutCommands } from '#cli/rollouts/rollout.ts';
import { addCopyCommand } from '#cli/apps/cp/index.ts';
import { addExecCommand, separateCommand } from '#cli/apps/exec.ts';
import { addOneOffCommand } from '#cli/jobs/run.ts';
import { addNetworkCommands } from '#cli/network/network.ts';
import { addPeerCommands } from '#cli/network/peer.ts';
import { addRebalanceCommand } from '#cli/moves/rebalance.ts';
import { addDomainCommands } from '#cli/stacks/change-service.ts';
import { addTraefikCommand } from '#cli/stacks/traefik.ts';
import { addEnvCommands } from '#cli/stacks/env.ts';
import { addScaleCommand } from '#cli/apps/scale.ts';
import { addSecretCommands } from '#cli/secrets/secret.ts';
import { addStackCommands } from '#cli/stacks/stack.ts';
import { addStatusCommand } from '#cli/explain/status.ts';
import { addBaseDomainCommands } from '#cli/ingress/base-domain.ts';
import { addDnsCertificateCommands } from '#cli/ingress/dns-certificates.ts';
import { addTlsCommands } from '#cli/ingress/tls.ts';
import { addTopCommand } from '#cli/explain/top/index.ts';
import { addUpgradeCommand } from '#cli/install/upgrade.ts';
import { addPoolCommands } from '#cli/volumes/pool.ts';
import { addVolumeCommands } from '#cli/volumes/volume.ts';
import { addWhyCommand } from '#cli/explain/why.ts';
import { addControlPlaneCommands } from '#cli/install/control-plane.ts';
import { openLearnedEndpoints } from '#cli/core/learned-endpoints.ts';
import { directOperations } from '#cli/core/operations.ts';
import { storeInspector } from '#cli/core/store-inspector.ts';
import { explainRefusal } from '#cli/core/connection-diagnosis.ts';
import { addAppCommands } from '#cli/catalogs/app.ts';
import { addDevCommand } from '#cli/dev/command.ts';
import { readKeys } from '#cli/backups/target.ts';
import { connectionOptions } from '#cli/help/connection.ts';
import { addExplainCommand } from '#cli/help/explain.ts';
import { translateHabits } from '#cli/help/habits.ts';
import { addHelp } from '#cli/help/index.ts';
import { showWait } from './output/wait.ts';
import { addActivityCommands } from '#cli/activities/activity.ts';

const outputs: OutputFormat[] = ['table', 'wide', 'json', 'yaml'];

/** Everything that the program gets from its process. */
export interface Host {
  args: readonly string[];
  env: Readonly<Record<string, string | undefined>>;
  stdin: () => Promise<Uint8Array>;
  terminal: Terminal;
  /** For commands that a user uses like local ones. */
  streams: Streams;
  /** The operator: `user@host`. */
  operator: string;
  /** Commands use the store, even if the operator has logged in to an API. */
  isDirect?: boolean;
  /** Fires on SIGINT and SIGTERM. */
  signal: AbortSignal;
  /** Replaces this process with another program of PhotonCloud. */
  become: (name: string, args: readonly string[]) => Promise<void>;
}

/** Returns a function that opens the store over a connection. */
async function storeOpener(
  flags: GlobalFlags,
  terminal: Terminal,
  timeoutMs: number,
): Promise<(options: StoreOptions) => StoreContext> {
  // Loaded on demand: --version, --help and usage errors do not need the etcd client, which is most of ctl's code.
  const { openEtcd } = await import('#store/etcd/client.ts');
  return (options) => {
    const connection = { ...options, retryTimeoutMs: timeoutMs * 0.8 };
    const { endpoints } = connection;
    const store = limitStore(openEtcd(connection), endpoints, timeoutMs, systemClock);
    return { store, endpoints, connection, output: flags.output ?? 'table', terminal, clock: systemClock };
  };
}

/** Returns the options for the connection to the store. A command for the whole store may have no cluster id. */
function connectionOf(settings: Settings, env: Environment): StoreOptions {
  const { cluster_id: clusterId, endpoints } = settings;
  const store = clusterId ?? new URL(endpoints[0] ?? '').host;
  return storeOptions(endpoints, settings, new TlsPin(stateDirectory(env), store));
}

/** Returns the name under which the store knows the operator; undefined if the store asks for none. */
function storeUserOf({ cert_file: certFile, username }: Settings): string | undefined {
  if (certFile === undefined) return username;
  return /^CN=(.+)$/m.exec(new X509Certificate(readFileSync(certFile)).subject)?.[1];
}

/** Opens the store without a cluster. */
async function openStore(flags: GlobalFlags, { env, terminal }: Host): Promise<StoreContext> {
  const settings = await resolveSettings(flags, env);
  const { endpoints } = await openLearnedEndpoints(settings, flags, env);
  return (await storeOpener(flags, terminal, settings.timeoutMs))(connectionOf({ ...settings, endpoints }, env));
}

/** Returns how agents and controllers know the user. */
function userAt({ clock, connection, store }: StoreContext, clusterId: string, user: string): UserIdentityOptions {
  const [certPem, keyPem] = [connection.certFile, connection.keyFile].map((file) => file && readFileSync(file, 'utf8'));
  return {
    store,
    clock,
    random: systemRandom,
    clusterId,
    user,
    certificate: certPem && keyPem ? { certPem, keyPem } : undefined,
  };
}

type Open = typeof openContext;

/** Opens the store directly, and returns the context in which commands use it. */
async function openContext(
  flags: GlobalFlags,
  { env, terminal, operator, signal }: Host,
  agentStore?: ClusterSection,
): Promise<DirectContext> {
  const settings = await resolveSettings(flags, env, agentStore);
  const clusterId = clusterOf(settings);
  const open = await storeOpener(flags, terminal, settings.timeoutMs);
  const operations = await import('#ops/index.ts');
  const { credentialOperations } = await import('#cli/api/direct-credentials.ts');
  const { pastOperations } = await import('#cli/api/direct-past.ts');
  // Builds the context for a connection. Commands also call it, to reach the store with other options.
  const over: DirectContext['over'] = (options, exceptions) => {
    const unguarded = open(options);
    const opened = { ...unguarded, store: withFormatGuard(unguarded.store, clusterId, exceptions) };
    const chain = { store: opened.store, clusterId, clock: systemClock, name: `ctl ${operator}` };
    const user = storeUserOf(settings) ?? operator;
    const context: Omit<DirectContext, 'ops'> = {
      ...opened,
      clusterId,
      inspector: storeInspector(clusterId, opened.connection),
      over,
      configFile: configFileFor(flags, env),
      random: systemRandom,
      operator: user,
      openAgents: async () =>
        (await import('#api/cluster-agents.ts')).ClusterAgents.open(userAt(opened, clusterId, user)),
      openSecrets: async () =>
        (await import('#api/cluster-secrets.ts')).ClusterSecrets.open(userAt(opened, clusterId, user)),
      askAboutKey: async (...asked) =>
        (await import('#api/cluster-secrets.ts')).askAboutKey(userAt(opened, clusterId, user), ...asked),
      resolveHost: async (host) => (await import('#platform/net/dns.ts')).resolveHost(host),
      audit: openOperatorChain(chain, auditKeyFile(env, clusterId), terminal.err),
      signal,
    };
    const principal = () => userAt(opened, clusterId, user);
    return {
      ...context,
      ops: {
        ...directOperations(operations, context),
        ...credentialOperations(context, principal, settings.username !== undefined),
        ...pastOperations(context, principal, settings.timeoutMs),
      },
    };
  };
  const { endpoints, learn } = await openLearnedEndpoints(settings, flags, env);
  const context = over(connectionOf({ ...settings, endpoints }, env));
  // Runs beside the command, and never delays it.
  const learning = learn(context);
  const close = (): Promise<void> => context.store.close().then(() => learning);
  return { ...context, store: { ...context.store, close }, learnEndpoints: learn };
}

/** Opens the chosen API; undefined if the operator uses the store directly. */
async function openChosenApi(flags: GlobalFlags, host: Host) {
  const chosen = host.isDirect ? undefined : await chooseApi(flags, host.env);
  return chosen && (await import('./api/open.ts')).openApi(chosen, flags, host);
}

/** Throws if the user has chosen an API, and direct access to the store would not reach the same cluster. */
async function checkDirect(args: unknown[], { env, isDirect }: Host): Promise<void> {
  const command = args.at(-1) as Command;
  if (!isDirect)
    await refuseOtherCluster(`${command.parent?.name()} ${command.name()}`, command.optsWithGlobals(), env);
}

/**
 * Returns the wrappers that open a context for a command, run it, and close the context. `anywhere` uses the API or
 * else the store, `direct` only a cluster's store, and `onStore` the store without a cluster. `ran` gets the exit code.
 */
function runners(host: Host, open: Open, ran: (code: number) => void): Runners {
  const flagsOf = (args: unknown[]): GlobalFlags => (args.at(-1) as Command).optsWithGlobals();
  const onCluster: Runner<DirectContext> =
    (run, storeOf) =>
    async (...args) => {
      const context = await open(flagsOf(args), host, await storeOf?.(...args));
      try {
        ran((await run(context, ...args)) ?? exitCodes.done);
      } catch (thrown) {
        throw await explainRefusal(thrown, context.connection, context.clusterId);
      } finally {
        await context.audit.close();
        await context.store.close();
      }
    };
  const onStore: Runner<StoreContext> =
    (run) =>
    async (...args) => {
      await checkDirect(args, host);
      const context = await openStore(flagsOf(args), host);
      try {
        ran((await run(context, ...args)) ?? exitCodes.done);
      } catch (thrown) {
        throw explainDenied(await explainRefusal(thrown, context.connection));
      } finally {
        await context.store.close();
      }
    };
  const direct: Runner<DirectContext> =
    (run, storeOf) =>
    async (...args) => {
      await checkDirect(args, host);
      return onCluster(run, storeOf)(...args);
    };
  const anywhere: Runner<Context> =
    (run, storeOf) =>
    async (...args) => {
      const context = await openChosenApi(flagsOf(args), host);
      if (!context) return onCluster(run, storeOf)(...args);
      try {
        ran((await run(context, ...args)) ?? exitCodes.done);
      } finally {
        await context.close();
      }
    };
  return { anywhere, direct, onStore, ran };
}

function installHostOf(host: Host, open: Open): InstallHost {
  return {
    ...host,
    open: (flags, other) => open(flags, { ...host, ...other }),
    execute: (other) => execute({ ...host, ...other, isDirect: true }, open),
    readTargetKeys: (newStorage, input) => readKeys(host, newStorage, input),
    showWait: (endpoints, ...wait) =>
      showWait({ clock: systemClock, endpoints, output: 'table', terminal: host.terminal }, ...wait),
  };
}

/** Creates the program with its global options, and without commands. */
function rootCommand(host: Host, commandRunners: Runners) {
  const program = createCommand(programName, commandRunners)
    .configureOutput({ writeOut: host.terminal.out, writeErr: host.terminal.err })
    .version(version, '--version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .option('--context <name>', 'use this login (PHOTONCLOUD_CONTEXT)')
    .addOption(new Option('-o, --output <format>', 'output format').choices(outputs))
    .showSuggestionAfterError()
    .exitOverride();
  for (const [flags, description] of connectionOptions) program.addOption(new Option(flags, description).hideHelp());
  return program;
}

function addAppAndDataCommands(program: Command, host: Host): void {
  addStackCommands(program, host);
  addAppCommands(program);
  addRolloutCommands(program);
  addScaleCommand(program);
  addEnvCommands(program, host.stdin);
  addSecretCommands(program, host);
  addExecCommand(program, host);
  addCopyCommand(program, host.streams);

  const domain = program.command('domain');
  addDomainCommands(domain);
  addTraefikCommand(domain);
  addTlsCommands(domain);
  addBaseDomainCommands(domain);
  addDnsCertificateCommands(domain, host.stdin);

  const job = program.command('job');
  addJobCommands(job);
  addOneOffCommand(job, host);

  addVolumeCommands(program);
  addBackupCommands(program, host.stdin);
  addDatabaseCommands(program, host);
}

function addRecordAndDiagnosisCommands(program: Command, { env, stdin }: Host): void {
  addGetCommand(program);
  addDescribeCommand(program);
  addApplyCommand(program, stdin);
  addEditCommand(program, env);
  addDeleteCommand(program);

  addStatusCommand(program);
  addWhyCommand(program);
  addLogsCommand(program);
  addTopCommand(program);
  addProblemsCommand(program);
  addEventsCommand(program);
  addActivityCommands(program);
  addDoctorCommand(program, env);
}

function addClusterGroup(cluster: Command, host: Host, installHost: InstallHost): void {
  const { env, stdin } = host;
  addDashboardCommand(cluster, env);
  addUpgradeCommand(cluster, env);
  addRebalanceCommand(cluster);
  addControlPlaneCommands(cluster, installHost, stdin);
  addAlertCommands(cluster, stdin);
  addMaintenanceCommands(cluster);
  addLogForwardingCommands(cluster, stdin);
  addRegistryCommands(cluster, stdin);
  addImageCommands(cluster, env);
  addGrantCommands(cluster);
  addClusterCommands(cluster, env, stdin);
  addCertCommands(cluster, env);
  addStoreCommands(cluster, env);
  addInitCommand(cluster, env);
  addDevCommand(cluster, host);
}

/** Defines the program with its commands; `ran` gets the exit code. */
function build(host: Host, open: Open, ran: (code: number) => void): Command {
  const program = rootCommand(host, runners(host, open, ran));
  const installHost = installHostOf(host, open);
  addAppAndDataCommands(program, host);
  addRecordAndDiagnosisCommands(program, host);
  addClusterGroup(program.command('cluster'), host, installHost);

  const node = program.command('node');
  // All arguments after `join` are for the agent, even if they look like global flags.
  const { args, become, env } = host;
  addNodeCommands(node, env, () => become('photoncloud-agent', args.slice(args.indexOf('join', args.indexOf('node')))));
  addInstallCommands(program, node, installHost);
  addPoolCommands(program, node, installHost);

  const network = program.command('network');
  addNetworkCommands(network);
  addPeerCommands(network);
  addPortForwardCommand(network);
  addPolicyCommands(network, env);
  addMeshCommands(network, env);

  const users = program.command('user');
  addLoginCommands(program, users, host);
  addUserCommands(users);
  addCredentialCommands(users);
  addAuditCommands(users);
  addAuthCommands(users);
  addCompletionCommands(program, users, {
    ...host,
    open: (flags) => openStore(flags, host),
    openApi: (flags, signal) => openChosenApi(flags, { ...host, signal }),
    parser: () =>
      build({ ...host, terminal: { ...host.terminal, out: () => undefined, err: () => undefined } }, open, ran),
  });

  addExplainCommand(program, host.terminal);
  addHelp(program);
  return program;
}

/** Returns the commands and their help, for man pages and the reference. None of them can run. */
export function describeProgram(): Command {
  return build(
    { env: {}, terminal: { out: () => undefined, err: () => undefined } } as unknown as Host,
    openContext,
    () => undefined,
  );
}

/** Parses the arguments, which may be an alias or a habit from Docker or kubectl, and runs their command. */
export async function parseCommandLine(program: Command, args: readonly string[]): Promise<void> {
  await program.parseAsync(separateCommand(program, translateHabits(program, args)), { from: 'user' });
}

/** Runs the command line and returns its exit code; throws its errors. `open` connects to the cluster. */
export async function execute(host: Host, open: Open): Promise<number> {
  let code: number = exitCodes.done;
  const program = build(host, open, (ran) => {
    code = ran;
  });
  await parseCommandLine(program, host.args);
  return code;
}

/** Runs the command line and returns its exit code. Prints errors on the terminal, but throws internal ones. */
export async function runCommand(host: Host): Promise<number> {
  try {
    return await execute(host, openContext);
  } catch (thrown) {
    if (thrown instanceof CommanderError) return thrown.exitCode === 0 ? exitCodes.done : exitCodes.invalid;
    const error = asPhotonError(thrown);
    if (error.code === 'internal') throw thrown;
    // Printed here, because runMain exits at once: long output would not fit into the buffer of a pipe.
    host.terminal.err(`${programName}: ${error.explain()}\n`);
    return error.exitCode;
  }
}
