// The reboot of a node: whether one is pending or under way, and its start.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { Paragraph, Sentence } from '#dashboard/ui/text.tsx';
import { hasEnded, useActivities } from './activities.tsx';

const timeoutMs = 30 * 60_000;

/** Shows a notice if the node is being rebooted, or if its operating system needs attention. */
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
      command={commandLine('reboot', { nodes: [node] })}
      look="danger"
      isIncomplete={preview.isFetching || !preview.isSuccess}
      onOpen={() => setOpen(true)}
      onClose={() => setOpen(false)}
      showResult={({ name }) => <RebootProgress node={node} name={name} />}
    >
      <Loaded query={preview}>{() => null}</Loaded>
    </Action>
  );
}

/** Shows the progress of a node's reboot. `name` is that of its activity. */
function RebootProgress({ node, name }: { node: string; name: string | undefined }) {
  const { data: [run] = [], isFetchedAfterMount } = useActivities('reboot');
  if (!isFetchedAfterMount) return <p role="status">Waiting for a controller</p>;
  if (!run || run.name !== name) return <p role="status">Another request has replaced this reboot</p>;
  if (run.state === 'succeeded') return <p role="status">{node} has rebooted</p>;
  return (
    <p role="status">
      <Sentence text={hasEnded(run) ? `Stopped: ${run.message}. ` : run.message} />
      {hasEnded(run) && <Sentence text={run.advice ?? ''} actions={run.advice_actions} />}
    </p>
  );
}
