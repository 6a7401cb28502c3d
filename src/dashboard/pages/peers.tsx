// The nodes and devices of the WireGuard mesh. A cluster without one shows nothing.
import { useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Paragraph } from '#dashboard/ui/text.tsx';

/** Lists the peers of the WireGuard mesh, if there are any. */
export function Peers() {
  const { data: peers = [] } = useRecords('peer');
  if (peers.length === 0) return null;
  return (
    <Section title="WireGuard mesh" note={peers.length}>
      <Table
        label="peers"
        rows={peers}
        keyOf={({ address }) => address}
        textOf={({ address, endpoint, name, type }) => [name, type, address, endpoint].join(' ')}
        columns={[
          { title: 'Peer', cell: ({ name }) => name },
          { title: 'Type', cell: ({ type }) => type },
          { title: 'Address', cell: ({ address }) => address },
          {
            title: 'Endpoint',
            kind: 'detail',
            cell: ({ endpoint, via }) => <span className="muted">{endpoint ?? `dials ${via}`}</span>,
          },
          { title: 'Actions', cell: (peer) => peer.type === 'device' && <DeleteDevice peer={peer} /> },
        ]}
      />
      <Paragraph
        className="muted"
        {...advise`To add a device, run this on it: ${commandFor('addDevice', { name: 'NAME' })}`}
      />
    </Section>
  );
}

function DeleteDevice({ peer: { address, name } }: { peer: RecordOf<'peer'> }) {
  return (
    <Action
      label="Delete"
      title={`Delete the device ${name}`}
      operation="deleteDevice"
      input={{ name }}
      changes={[
        {
          subject: `peer/${address}`,
          action: 'delete',
          differences: [],
          notes: ['the device no longer reaches the cluster'],
        },
      ]}
      command={commandLine('deleteDevice', { name })}
    />
  );
}
