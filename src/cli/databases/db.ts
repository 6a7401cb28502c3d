// db create|list|attach|detach|allow|disallow|shell|rotate|upgrade|restore: database servers, and the databases
// that apps have on them.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { DatabaseChange } from '#model/core/generated.ts';
import type { ListedServer } from '#ops/databases/servers.ts';
import { describeWindow } from '#plan/backups/archives.ts';
import { parseImage } from '#plan/databases/engines.ts';
import { describePreviousData } from '#plan/databases/upgrade.ts';
import { parseRestoreTime } from '#ops/core/time-options.ts';
import { deploymentFlags, positiveNumber, trustFlag, waitFlag, yesFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { allowFlag, withConfirmation, withConsent } from '#cli/output/host-access.ts';
import { printPreviousData } from '#cli/output/previous-data.ts';
import type { Environment } from '#cli/core/options.ts';
import { printResult, printText, printWarnings, progressContext } from '#cli/output/result.ts';
import { renderTable } from '#cli/output/table.ts';
import { visible } from '#platform/terminal.ts';
import { printWritten } from '#cli/output/written.ts';
import { finishWrite } from '#cli/records/apply.ts';
import { changeServiceFrom } from '#cli/stacks/change-service.ts';
import { attach, type Streams, terminalOf } from '#cli/apps/debug.ts';
import type { RequestedChange } from '#ops/databases/change.ts';
import { describeSinglePoints } from '#cli/output/single-points.ts';
import { showActivity } from '#cli/activities/show.ts';

/** Adds `db` with all its subcommands. */
export function addDatabaseCommands(program: Command, { env, streams }: { env: Environment; streams: Streams }): void {
  const db = program.command('db');
  addCreate(db);
  db.command('list').run(async (context) => {
    printResult(context, await context.ops.listDatabases(), (servers) => printServers(context, servers));
  });
  addShell(db, env, streams);
  addAttach(db);
  addChanges(db);
  addRestore(db);
}

/** Adds the command `db create`, which creates a database server, or gives one replicas. */
function addCreate(db: Command): void {
  db.command('create <image> <name>')
    .option('--stack <stack>', 'create it in this stack, as STACK-NAME')
    .option('--cpu <millicores>', 'its CPU limit, in thousandths of a core; default: 1000', positiveNumber)
    .option('--memory <MiB>', 'its memory limit; default: 1024', positiveNumber)
    .option('--volume <name>', 'the volume of its data; default: NAME-data')
    .option(
      '--replicas <count>',
      'run PostgreSQL on 3 or 5 nodes, with failover; also for a server that exists',
      positiveNumber,
    )
    .addOption(waitFlag())
    .run(async (context, image, name, { cpu, memory, replicas, stack, volume, wait }) => {
      const resources = { ...(cpu && { cpu_millicores: cpu }), ...(memory && { memory_bytes: memory * 1024 * 1024 }) };
      const written = await context.ops.createDatabaseServer({ image, name, stack, resources, volume, replicas });
      printWritten(context, written);
      const code = await finishWrite(context, written, wait);
      // Until its members are ready, the server would be on the list itself.
      if (replicas && wait !== undefined && code === exitCodes.done)
        progressContext(context).terminal.out(describeSinglePoints(await context.ops.listSinglePoints()));
      return code;
    });
}

/** Prints the table of servers and that of their members, then the notes on them, grouped by kind. */
function printServers({ terminal }: Context, servers: readonly ListedServer[]): void {
  terminal.out(tableOf(servers, terminal.colour));
  if (servers.some(({ members }) => members?.length)) terminal.out(`\n${membersTableOf(servers, terminal.colour)}`);

  for (const { allowed_stacks: stacks, server } of servers)
    if (stacks.length > 0)
      terminal.out(`Stacks that may create databases on ${server}: ${visible(stacks.join(', '))}\n`);
  for (const { archive_problems: problems, server, windows } of servers) {
    if (windows.length > 0)
      terminal.out(`${server} can be restored ${windows.map(describeWindow).join(',\n  and after a gap ')}\n`);
    for (const problem of problems) terminal.out(`${visible(problem)}\n`);
  }
  for (const { change, problem: text = change, server } of servers)
    if (text !== undefined) terminal.out(`${server}: ${visible(text)}\n`);
  for (const { missing } of servers)
    if (missing) terminal.out(`${visible(missing.message)}\n  to fix it: ${visible(missing.advice)}\n`);
  for (const server of servers) terminal.out(keptTextOf(server));
}

/** Adds the command `db shell`, which runs the engine's client in the server, or in its primary member. */
function addShell(db: Command, env: Environment, streams: Streams): void {
  db.command('shell <server> [arguments...]')
    .option('-d, --database <database>', 'open this database, such as one that db list names')
    .runOnService(async (context, name, words, { database }) => {
      const server = (await context.ops.listDatabases()).find((database) => database.server === name);
      const engine = server && !server.unmanaged && parseImage(server.image)?.engine;
      if (!engine)
        throw new PhotonError('not_found', `${name} is not a server of db create`, {
          next: `To list the servers: ${commandLine('listDatabases')}. For a database of your own service, run its client with: ${commandLine('exec', { service: name, command: ['CLIENT'] })}`,
        });
      // A restored server has databases that no service has asked for.
      if (
        database !== undefined &&
        engine.isSingle &&
        !server.databases.some((candidate) => candidate.database === database)
      )
        throw new PhotonError('not_found', `${name} has no database ${database}`, {
          next: `To list them: ${commandLine('listDatabases')}`,
        });
      const [primary, secondPrimary] = server.members?.filter(({ role }) => role === 'primary') ?? [];
      const next = `To see why: ${commandLine('explainSubject', { subject: name })}`;
      if (server.members && !primary) throw new PhotonError('not_found', `${name} has no known primary`, { next });
      if (secondPrimary)
        throw new PhotonError('conflict', `two members of ${name} report that they are the primary`, { next });
      const [instance] = await context.ops.findRunningInstances({
        subject: primary ? `${name}/${primary.instance_id}` : name,
      });
      const exec = { env: [`DATABASE=${database ?? ''}`], detach: false };
      return attach(
        context,
        instance,
        { command: ['sh', '-c', engine.shell, 'sh', ...words], exec, ...terminalOf(streams, env) },
        streams,
      );
    });
}

/** Adds the commands `db attach` and `db detach`. */
function addAttach(db: Command): void {
  const command = (name: string) =>
    deploymentFlags(db.command(name))
      .option('--env <name>', 'the environment variable with its URL', 'DATABASE_URL')
      .addOption(allowFlag());
  command('attach')
    .argument('<server>')
    .argument('<service>')
    .option('--name <name>', 'services of a stack share a database of the same name (default: that of SERVICE)')
    .run((context, server, service, { env, name, ...flags }) =>
      changeServiceFrom(context, { service, databases: { [env]: { server, name } } }, flags),
    );
  command('detach')
    .argument('<service>')
    .run((context, service, { env, ...flags }) =>
      changeServiceFrom(context, { service, databases: { [env]: null } }, flags),
    );
}

/** Adds the command `db restore`, which restores a server or one database to a point in time. */
function addRestore(db: Command): void {
  db.command('restore <server>')
    .requiredOption('--at <time>', 'such as 2026-12-01T08:00:00Z or "10 minutes ago"; db list shows the possible times')
    .option('--as <name>', 'restore into a new server of this name, and leave SERVER as it is')
    .option('-d, --database <database>', 'restore only this database, as db list names it')
    .option('--machine-is-off', 'state that the machine of the lost node is off, so that no second instance runs')
    .addOption(trustFlag())
    .addOption(yesFlag())
    .runOnService(async (context, name, { as, at: time, database, machineIsOff, trust, yes }) => {
      const input = {
        server: name,
        at: parseRestoreTime(time, context.clock.now()),
        as,
        database,
        isMachineOff: machineIsOff,
        trust,
      };
      const started = await withConfirmation(context.terminal, yes, (confirm) =>
        context.ops.startDatabaseRestore({ ...input, confirm }),
      );
      const { at, kept_as: kept, server } = started;
      printWarnings(context, started);
      const code = await showChange(context, server, started);
      if (code !== exitCodes.done) return code;
      const place = kept === undefined ? 'on its node' : `in the database ${kept}`;
      const previous = as === undefined ? `; any previous data stays ${place}` : '';
      printText(context, started, () => `${database ?? server} has the data of ${at}${previous}\n`);
      if ((as ?? kept) === undefined) await printPreviousData(context, server);
      return exitCodes.done;
    });
}

/** Adds the subcommands of `db` that change a server, such as `allow`, `rotate` and `upgrade`. */
function addChanges(db: Command): void {
  for (const [verb, allow] of [
    ['allow', true],
    ['disallow', false],
  ] as const)
    db.command(`${verb} <server> <stack>`).runOnService(async (context, server, stack) => {
      const result = await context.ops.allowDatabases({ server, stack, allow });
      const may = allow ? 'may create databases' : 'may create no further databases';
      printText(context, result, () => `the stack ${stack} ${may} on ${server}\n`);
    });
  db.command('rotate <server>')
    .option('-d, --database <database>', 'only this database, as db list names it')
    .addOption(allowFlag())
    .runOnService(async (context, server, { allowHostAccess, database }) => {
      const started = await withConsent(context, { allowHostAccess, isUnreviewed: true }, (consent) =>
        context.ops.startDatabaseRotation({ server, database, ...consent }),
      );
      const code = await showChange(context, server, started);
      if (code !== exitCodes.done) return code;
      const rotated = started.databases;
      printText(context, rotated, () => rotated.map((name) => `${name} has a new password\n`).join(''));
      return exitCodes.done;
    });
  db.command('upgrade <server> <image>')
    .addOption(trustFlag())
    .addOption(allowFlag())
    .runOnService(async (context, server, image, { allowHostAccess, trust }) => {
      // Without a request id, the server runs this image already.
      const { request_id: id, ...started } = await withConsent(context, { allowHostAccess }, ({ confirmed }) =>
        context.ops.startDatabaseUpgrade({ server, image, trust, ...(confirmed && { confirmed }) }),
      );
      if (id !== undefined)
        progressContext(context).terminal.out(`${server} stops until its data is dumped and loaded\n`);
      const code =
        id === undefined ? exitCodes.done : await showChange(context, server, { ...started, request_id: id });
      if (code !== exitCodes.done) return code;
      const volume = id === undefined ? undefined : await readPreviousVolume(context, server);
      const { members, unmanaged } =
        (await context.ops.listDatabases()).find((database) => database.server === server) ?? {};
      const suffix = volume === undefined ? ' already' : `; ${describePreviousData(volume, members?.length)}`;
      const next =
        unmanaged && id !== undefined
          ? 'Give it this image in its compose file too; its mount there now leads to the new volume\n'
          : '';
      printText(
        context,
        { server, image: started.image, previous_volume: volume },
        () => `${server} runs ${started.image}${visible(suffix)}\n${next}`,
      );
      return exitCodes.done;
    });
}

/** Shows a change until its end, and returns the exit code. */
function showChange(context: Context, server: string, requested: RequestedChange): Promise<number> {
  if (requested.under_way) progressContext(context).terminal.out('it is under way already\n');
  return showActivity(context, { kind: 'database-change', name: `${server}/${requested.request_id}` });
}

/** Returns the volume in which the last upgrade of a server has left its previous data. */
async function readPreviousVolume(context: Context, server: string): Promise<string | undefined> {
  const [listed] = await context.ops.listRecords({ kind: 'database-change', ids: [server] });
  return listed?.valid ? (listed.record as unknown as DatabaseChange).upgrade?.previous_volume : undefined;
}

/** Returns the note about the previous database that a restore has kept under another name; empty if there is none. */
function keptTextOf({ restore, server }: ListedServer): string {
  if (restore?.kept_as === undefined) return '';
  const { database, kept_as: kept } = restore;
  return `${server}: its last restore kept the previous ${database} as ${kept}. It stays until you drop it; a drop is not recorded.
  To read it: ${commandLine('databaseShell', { server, database: kept })}
  To drop it: ${commandLine('databaseShell', { server, clientArguments: ['-c', `DROP DATABASE "${kept}"`] })}\n`;
}

/** Renders a table with a row for each database, and for each server that has none. */
function tableOf(servers: readonly ListedServer[], colour: boolean): string {
  const rows = servers.flatMap(({ databases, image, server, state, unmanaged }) =>
    (databases.length > 0
      ? databases
      : [{ database: unmanaged ? '(not managed)' : '', services: unmanaged?.consumers ?? [] }]
    ).map((entry) => [
      server,
      image,
      'is_missing' in entry ? 'missing' : state,
      entry.database,
      entry.services.join(','),
    ]),
  );
  return renderTable(['SERVER', 'IMAGE', 'STATE', 'DATABASE', 'SERVICES'], rows, colour);
}

function membersTableOf(servers: readonly ListedServer[], colour: boolean): string {
  const rows = servers.flatMap(({ members = [] }) =>
    members.map((member) => [member.instance_id, member.node_id, member.state, member.role ?? '', member.note ?? '']),
  );
  return renderTable(['MEMBER', 'NODE', 'STATE', 'ROLE', 'NOTE'], rows, colour);
}
