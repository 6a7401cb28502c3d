// The nodes and devices of the WireGuard mesh. In a cluster without one, an operator can turn it on.
import { lazy, type ReactNode, Suspense } from 'react';
import { useCurrentUser, useMay } from '#dashboard/api/current-user.ts';
import { useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { commandLine } from '#model/core/advice.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';

const PairDevice = lazy(async () => ({ default: (await import('./pair-device.tsx')).PairDevice }));

function hasMesh(cluster: RecordOf<'cluster'> | undefined): boolean {
  return cluster?.network === 'wireguard' || cluster?.container_network === 'wireguard';
}

/** Returns the action that pairs a device; undefined unless the user may, and the cluster has a mesh. */
function usePairing(): ReactNode {
  const [cluster] = useRecords('cluster').data ?? [];
  if (!useMay('addDevice') || !hasMesh(cluster)) return undefined;
  return (
    <Suspense>
      <PairDevice />
    </Suspense>
  );
}

/** Shows an operator how a cluster without peers gets a VPN. */
function NoPeers() {
  const [cluster] = useRecords('cluster').data ?? [];
  if (!useMay('enableNetwork') || !cluster) return null;

  const isOn = hasMesh(cluster);
  const notes = ['you can then pair devices', 'containers on different nodes connect through it', 'no app restarts'];
  const enable = (
    <Action
      label="Turn on WireGuard"
      title="Turn on the WireGuard mesh"
      operation="enableNetwork"
      input={{}}
      changes={[{ subject: 'WireGuard mesh', action: 'create', notes }]}
      command={commandLine('enableNetwork')}
    />
  );
  return (
    <Section title="WireGuard mesh" actions={!isOn && enable}>
      <p className="muted">
        {isOn ? 'Waiting for the first machine.' : 'It is a VPN for phones and laptops.'} Each machine needs the package
        wireguard-tools.
      </p>
    </Section>
  );
}

/** Lists the peers of the WireGuard mesh. */
export function Peers() {
  const { data: peers } = useRecords('peer');
  const pairing = usePairing();
  const caller = useCurrentUser().data?.name;
  // The role that adds devices also deletes those of other users.
  const isOperator = useMay('addDevice');
  const mayDelete = ({ owner, type }: RecordOf<'peer'>): boolean =>
    type === 'device' && (isOperator || owner?.user === caller);
  if (!peers) return null;
  if (peers.length === 0) return <NoPeers />;
  return (
    <Section title="WireGuard mesh" note={peers.length} actions={pairing}>
      <Table
        label="peers"
        rows={peers}
        keyOf={({ address }) => address}
        textOf={({ address, endpoint, name, owner, type }) => [name, type, owner?.user, address, endpoint].join(' ')}
        columns={[
          { title: 'Peer', cell: ({ name }) => name },
          { title: 'Type', cell: ({ owner, type }) => (owner ? `${type} of ${owner.user}` : type) },
          { title: 'Address', kind: 'detail', cell: ({ address }) => address },
          {
            title: 'Endpoint',
            kind: 'detail',
            cell: ({ endpoint, via }) => <span className="muted">{endpoint ?? `dials ${via}`}</span>,
          },
          { title: 'Actions', kind: 'actions', cell: (peer) => mayDelete(peer) && <DeleteDevice peer={peer} /> },
        ]}
      />
    </Section>
  );
}

/** Lists the devices of one user, if there are any, or the caller may pair one. */
export function OwnDevices({ user }: { user: string }) {
  // A user with roles only for stacks gets no notice of a deleted device.
  const { data: peers = [] } = useRecords('peer', undefined, { everyMs: 5000 });
  const devices = peers.filter(({ owner }) => owner?.user === user);
  const pairing = usePairing();
  if (devices.length === 0 && !pairing) return null;
  return (
    <Section title="VPN devices" note={devices.length || undefined} actions={pairing}>
      <Table
        label="devices"
        rows={devices}
        keyOf={({ address }) => address}
        textOf={({ address, name }) => `${name} ${address}`}
        empty={<Empty title="No devices yet">A paired phone or laptop reaches your private apps by WireGuard.</Empty>}
        columns={[
          { title: 'Device', cell: ({ name }) => name },
          { title: 'Address', kind: 'detail', cell: ({ address }) => address },
          { title: 'Actions', kind: 'actions', cell: (peer) => <DeleteDevice peer={peer} /> },
        ]}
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
