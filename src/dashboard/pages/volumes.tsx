// The volumes of all nodes, with their sizes and services.
import { Link } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Loaded, Page } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { ctl, printable, Status } from '#dashboard/ui/text.tsx';
import { Amount, units } from '#dashboard/ui/usage.tsx';
import { ServiceLinks } from './subjects.tsx';

type Volume = ResultOf<'listVolumes'>[number];

export function Volumes() {
  const volumes = useOperation('listVolumes', {}, { watch: ['volume', 'service'], everyMs: 15_000 });
  return (
    <Page title="Volumes" summary="Data stays on its node, also after its service is deleted">
      <Loaded query={volumes}>
        {(found) => (
          <Table
            label="volumes"
            rows={found}
            keyOf={({ volume, node_id: node }) => `${node} ${volume}`}
            textOf={({ volume, node_id: node, services }) => [volume, node, ...services].join(' ')}
            empty={
              <Empty title="No volumes yet">
                <p>A volume appears when an instance mounts it.</p>
              </Empty>
            }
            columns={[
              { title: 'Volume', cell: ({ volume }) => <strong className="clipped">{printable(volume)}</strong> },
              { title: 'State', kind: 'detail', cell: stateOf },
              { title: 'Node', cell: ({ node_id: node }) => <Link href={`/nodes/${node}`}>{node}</Link> },
              { title: 'Services', kind: 'detail', cell: ({ services }) => <ServiceLinks names={services} /> },
              { title: 'Size', kind: 'number', cell: ({ size_bytes: size }) => <Amount of="memory_bytes" value={size} /> },
              {
                title: 'Actions',
                kind: 'actions',
                cell: (one) => one.is_own && !one.in_use && one.services.length === 0 && <Delete {...one} />,
              },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

function stateOf({ in_use: isUsed }: Volume) {
  return <Status tone={isUsed ? 'good' : 'idle'}>{isUsed ? 'In use' : 'Unused'}</Status>;
}

function Delete({ volume: name, node_id: node, size_bytes: size }: Volume) {
  const loss = `this deletes ${size === undefined ? 'its data' : units.memory_bytes(size)} on ${node} for good`;
  return (
    <Action
      label="Delete"
      look="danger"
      title={`Delete the volume ${name}`}
      operation="deleteVolume"
      input={{ name, node, force: true }}
      changes={[{ subject: `volume ${name}`, action: 'delete', notes: [loss] }]}
      command={ctl('volume', 'delete', name, '--node', node, '--force')}
    />
  );
}
