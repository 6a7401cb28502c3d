// The volumes of all nodes, with their sizes, services, moves and backups.
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Page } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { printable, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Amount, units } from '#dashboard/ui/usage.tsx';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Backups } from './backups.tsx';
import { Moves, StartMove } from './moves.tsx';

type Volume = ResultOf<'listVolumes'>[number];

export function Volumes() {
  return (
    <Page title="Volumes" summary="Data moves with its service, and stays after the service is deleted">
      <VolumeTable />
      <Moves />
      <Backups />
    </Page>
  );
}

/** Shows all volumes, or those of some services with the copies that restores have left beside them. */
export function VolumeTable({ services: names }: { services?: ReadonlySet<string> }) {
  const volumes = useOperation('listVolumes', {}, { watch: ['volume', 'service', 'move', 'backup'], everyMs: 15_000 });
  const used = volumes.data?.filter(({ services }) => services.some((name) => names?.has(name))) ?? [];
  const isShown = (row: Volume): boolean =>
    !names || used.includes(row) || used.some(({ volume }) => row.volume.startsWith(`${volume}.outdated-`));
  return (
    <LoadedTable
      label="volumes"
      first={10}
      query={volumes}
      isShown={isShown}
      keyOf={({ volume, node_id: node }) => `${node} ${volume}`}
      textOf={({ volume, node_id: node, services }) => [volume, node, ...services].join(' ')}
      empty={
        <Empty title="No volumes yet">
          <p>A volume appears when an instance mounts it.</p>
        </Empty>
      }
      columns={[
        { title: 'Volume', cell: ({ volume }) => <strong className="long">{printable(volume)}</strong> },
        { title: 'State', kind: 'detail', cell: stateOf },
        {
          title: 'Node',
          cell: ({ node_id: node }) => (
            <Link href={`/nodes/${node}`} className="whole">
              {node}
            </Link>
          ),
        },
        { title: 'Services', kind: 'detail', cell: ({ services }) => <ServiceLinks names={services} /> },
        { title: 'Size', kind: 'number', cell: ({ size_bytes: size }) => <Amount of="memory_bytes" value={size} /> },
        { title: 'Backup', kind: 'detail', cell: backupOf },
        { title: 'Readable backup', kind: 'detail', cell: ({ readable_backup_at: at }) => <Time at={at} /> },
        { title: 'Actions', kind: 'actions', cell: actionOf },
      ]}
    />
  );
}

/**
 * Returns the action for a volume that the cluster has created: Delete if nothing uses it, or Move if it has a slot's
 * data.
 */
function actionOf(row: Volume) {
  if (row.is_own && !row.in_use && row.services.length === 0) return <Delete {...row} />;
  return row.is_own && row.data_of[0] !== undefined && <StartMove name={row.data_of[0]} from={row.node_id} />;
}

function backupOf({ backup_at: at, no_backups: why }: Volume) {
  if (why === undefined) return at === undefined ? <span className="muted">None yet</span> : <Time at={at} />;
  return (
    <>
      {at !== undefined && <Time at={at} />}
      <p className="muted">Not backed up: {why}</p>
    </>
  );
}

function stateOf({ in_use: isUsed, mark }: Volume) {
  if (mark)
    return <Status tone={mark === 'outdated' ? 'idle' : mark === 'diverged' ? 'bad' : 'busy'}>{wordsOf(mark)}</Status>;
  return <Status tone={isUsed ? 'good' : 'idle'}>{isUsed ? 'In use' : 'Unused'}</Status>;
}

function Delete({ volume: name, node_id: node, size_bytes: size }: Volume) {
  const loss = `this deletes ${size === undefined ? 'its data' : units.memory_bytes(size)} on ${node} permanently`;
  return (
    <Action
      label="Delete"
      look="danger"
      title={`Delete the volume ${name}`}
      operation="deleteVolume"
      input={{ name, node, confirm: true }}
      changes={[{ subject: `volume ${name}`, action: 'delete', notes: [loss] }]}
      command={commandLine('deleteVolume', { name, node, confirm: true })}
    />
  );
}
