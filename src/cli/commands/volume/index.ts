// volume list|show|delete: where data is, how much, who uses it; and its deletion.
import type { Command } from 'commander';
import { exitCodes } from '#model/errors.ts';
import type { VolumeRow } from '#plan/volumes/rows.ts';
import { Agents } from '#cli/agents.ts';
import type { Run } from '#cli/command.ts';
import type { Context } from '#cli/context.ts';
import { ageOf, bytesText } from '#cli/output/columns.ts';
import { checkExists } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { paint, renderTable, visible } from '#cli/output/table.ts';
import { deleteVolume } from './delete.ts';
import { readVolumes, rowsNamed, type Volumes } from './read.ts';

export function addVolumeVerbs(program: Command, run: Run): void {
  const volume = program.command('volume').description('show volumes with their size and services, and delete their data');
  volume
    .command('list')
    .description('list the volumes of all nodes')
    .action(run((context) => withAgents(context, (agents) => list(context, agents))));
  volume
    .command('show <name>')
    .description('show where a volume has data, and what uses it')
    .action(run((context, [name = '']) => withAgents(context, (agents) => show(context, agents, name))));
  volume
    .command('delete <name>')
    .description('delete a volume with its data; refused while a service uses it')
    .option('--node <node>', 'only on this node')
    .option('--force', 'confirm that the data is deleted for good', false)
    .action(
      run((context, [name = ''], { force, node }) =>
        withAgents(context, (agents) => deleteVolume(context, agents, name, { force: force === true, node: node as string | undefined })),
      ),
    );
}

async function withAgents(context: Context, verb: (agents: Agents) => Promise<number>): Promise<number> {
  await checkExists(context);
  const agents = await Agents.open(context);
  try {
    return await verb(agents);
  } finally {
    await agents.close();
  }
}

export async function list(context: Context, agents: Pick<Agents, 'volumes'>): Promise<number> {
  const found = await readVolumes(context, agents);
  return print(context, found, found.rows, (rows, colour) =>
    renderTable(
      ['VOLUME', 'NODE', 'SIZE', 'SERVICES', 'IN USE'],
      rows.map((row) =>
        [row.volume, row.node_id, bytesText(row.size_bytes), row.services.join(','), row.in_use ? 'yes' : 'no'].map((text) => ({ text })),
      ),
      colour,
    ),
  );
}

export async function show(context: Context, agents: Pick<Agents, 'volumes'>, name: string): Promise<number> {
  const found = await readVolumes(context, agents);
  const rows = rowsNamed(found, name);
  return print(context, found, rows, () => rows.map((row) => textOf(row, context.clock.now())).join('\n'));
}

function textOf({ data_of: dataOf, in_use: isUsed, is_own: isOwn, ...row }: VolumeRow, nowMs: number): string {
  const creators = new Map([
    [true, 'PhotonCloud'],
    [false, 'another program: PhotonCloud never deletes it'],
  ]);
  const size = row.size_bytes === undefined ? 'unknown' : `${bytesText(row.size_bytes)}, measured ${ageOf(row.measured_at, nowMs)} ago`;
  const lines = [
    ['Node', row.node_id],
    ['Size', size],
    ['Services', `${row.services.join(', ') || 'none'}${isUsed ? '' : '; no instance uses it now'}`],
    ['Data of', dataOf.join(', ') || 'no service'],
    ['Created by', (isOwn === undefined ? undefined : creators.get(isOwn)) ?? 'unknown'],
  ];
  return lines.map(([name = '', text = '']) => `${`${name}:`.padEnd(12)}${visible(text)}\n`).join('');
}

/** Nodes that have not answered matter only if they may have one of the volumes. */
function print(
  { output, terminal }: Context,
  { problems }: Volumes,
  rows: readonly VolumeRow[],
  render: (rows: readonly VolumeRow[], colour: boolean) => string,
): number {
  terminal.out(output === 'json' || output === 'yaml' ? renderData(output, rows) : render(rows, terminal.colour));
  const notes = [...problems].map(([node, problem]) => `the sizes on ${node} are unknown: ${problem}`);
  const pending = rows.filter((row) => row.is_own !== undefined && row.size_bytes === undefined && !problems.has(row.node_id));
  if (pending.some((row) => row.in_use || row.is_own)) notes.push('some sizes are still being measured: run the command again in a while');
  for (const note of notes) terminal.err(`${paint(visible(note), 'warn', terminal.colour)}\n`);
  return problems.size > 0 ? exitCodes.failed : exitCodes.done;
}
