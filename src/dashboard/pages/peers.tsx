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

/** Returns the action that turns the mesh on; undefined unless the user may, and the cluster has no mesh. */
function useEnabling(): ReactNode {
  const [cluster] = useRecords('cluster').data ?? [];
  if (!useMay('enableNetwork') || !cluster || hasMesh(cluster)) return undefined;

  const notes = ['you can then pair devices', 'containers on different nodes connect through it', 'no app restarts'];
  return (
    <Action
      label="Turn on WireGuard"
      title="Turn on the WireGuard mesh"
      operation="enableNetwork"
      input={{}}
      changes={[{ subject: 'WireGuard mesh', action: 'create', notes }]}
      command={commandLine('enableNetwork')}
    />
  );
}

/** Shows an operator how a cluster without peers gets a VPN. */
function NoPeers() {
  const [cluster] = useRecords('cluster').data ?? [];
  const enabling = useEnabling();
  if (!useMay('enableNetwork') || !cluster) return null;

  return (
    <Section title="WireGuard mesh" actions={enabling}>
      <p className="muted">
        {hasMesh(cluster) ? 'Waiting for the first machine.' : 'It is a VPN for phones and laptops.'} Each machine needs
        the package wireguard-tools.
      </p>
    </Section>
  );
}

/** Returns the name of a peer, with a note if it is a device whose node has left the mesh. */
function labelOf({ name, type, via }: RecordOf<'peer'>): string {
  return type === 'device' && via === undefined ? `${name} (no longer works: delete it, and pair it again)` : name;
}

/** Lists the peers of the WireGuard mesh. */
export function Peers() {
  const { data: peers } = useRecords('peer');
  const pairing = usePairing();
  const enabling = useEnabling();
  const caller = useCurrentUser().data?.name;
  // The role that adds devices also deletes those of other users.
  const isOperator = useMay('addDevice');
  const mayDelete = ({ owner, type }: RecordOf<'peer'>): boolean =>
    type === 'device' && (isOperator || owner?.user === caller);
  if (!peers) return null;
  if (peers.length === 0) return <NoPeers />;
  return (
    <Section title="WireGuard mesh" note={peers.length} actions={pairing ?? enabling}>
      <Table
        label="peers"
        rows={peers}
        keyOf={({ address }) => address}
        textOf={({ address, endpoint, name, owner, type }) => [name, type, owner?.user, address, endpoint].join(' ')}
        columns={[
          { title: 'Peer', cell: labelOf },
          { title: 'Type', cell: ({ owner, type }) => (owner ? `${type} of ${owner.user}` : type) },
          { title: 'Address', kind: 'detail', cell: ({ address }) => address },
          {
            title: 'Endpoint',
            kind: 'detail',
            cell: ({ endpoint, via }) => <span className="muted">{endpoint ?? (via && `dials ${via}`)}</span>,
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
          { title: 'Device', cell: labelOf },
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
