// The reboot of a node: whether one is pending or under way, and its start.
import { useState } from 'react';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { ctl, Paragraph, Sentence } from '#dashboard/ui/text.tsx';

const timeoutMs = 30 * 60_000;

export function SystemState({ node: { node_id: node, reboot } }: { node: RecordOf<'node'> }) {
  const { data: findings = [] } = useOperation(
    'diagnoseCluster',
    { topics: ['os'], nodes: [node] },
    { watch: ['liveness'] },
  );
  const system = findings.find(({ check }) => check === 'os');
  const busy = reboot?.update === undefined ? 'Draining for a reboot' : 'Drained for an update of its operating system';
  if (reboot && reboot.phase !== 'checking' && reboot.phase !== 'returned')
    return (
      <Notice tone="busy" title={reboot.phase === 'ordered' ? 'Rebooting' : busy}>
        <p>Uncordon cancels it.</p>
      </Notice>
    );
  return (
    system?.result === 'warn' && (
      <Notice tone="warn" title="System">
        <Paragraph text={system.message} />
      </Notice>
    )
  );
}

export function RebootNode({ node }: { node: string }) {
  const [isOpen, setOpen] = useState(false);
  const preview = useOperation('previewReboot', { nodes: [node] }, { enabled: isOpen, watch: [] });
  const { notes = [], steps = [], warnings = [] } = preview.data ?? {};
  const does = 'it is drained without its data, reboots, and gets back its previous state';
  return (
    <Action
      label="Reboot"
      title={`Reboot ${node}`}
      operation="startReboot"
      input={{ steps, timeoutMs }}
      changes={[{ subject: `node/${node}`, action: 'update', notes: [does, ...notes, ...warnings] }]}
      command={ctl('node', 'reboot', node)}
      look="danger"
      isIncomplete={preview.isFetching || !preview.isSuccess}
      onOpen={() => setOpen(true)}
      onClose={() => setOpen(false)}
      showResult={() => <RebootProgress node={node} />}
    >
      <Loaded query={preview}>{() => null}</Loaded>
    </Action>
  );
}

function RebootProgress({ node }: { node: string }) {
  const { data: [run] = [], isFetchedAfterMount } = useRecords('reboot');
  const { advice = '', message = 'waiting for a controller', outcome } = (isFetchedAfterMount && run) || {};
  const isOwn = run?.steps.some(({ node_id: id }) => id === node);
  const ended = outcome === 'done' && isOwn ? `${node} has rebooted` : `Stopped: ${message}. `;
  return (
    <p role="status">
      <Sentence text={outcome === undefined ? message : ended} />
      <Sentence text={outcome === undefined ? '' : advice} />
    </p>
  );
}
