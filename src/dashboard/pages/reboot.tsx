// The reboot of a node: whether one is pending or under way, and its start.
import { useState } from 'react';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { ctl, Sentence } from '#dashboard/ui/text.tsx';

const timeoutMs = 30 * 60_000;

export function SystemState({ node: { node_id: node, reboot } }: { node: RecordOf<'node'> }) {
  const { data: findings = [] } = useOperation('diagnoseCluster', { topics: ['os'], nodes: [node] }, { watch: ['liveness'] });
  const system = findings.find(({ check }) => check === 'os');
  if (reboot && reboot.phase !== 'returned')
    return (
      <Notice tone="busy" title={reboot.phase === 'ordered' ? 'Rebooting' : 'Draining for a reboot'}>
        <p>If the reboot was interrupted, start it again. Uncordon cancels it.</p>
      </Notice>
    );
  return (
    system?.result === 'warn' && (
      <Notice tone="warn" title="System">
        <p>
          <Sentence text={system.message} />
        </p>
      </Notice>
    )
  );
}

export function RebootNode({ node }: { node: string }) {
  const [isOpen, setOpen] = useState(false);
  const [progress, setProgress] = useState('');
  const preview = useOperation('previewReboot', { nodes: [node] }, { enabled: isOpen, watch: [] });
  const { notes = [], steps = [], warnings = [] } = preview.data ?? {};
  const does = 'it is drained without its data, reboots, and gets back its previous state. Keep this page open';
  return (
    <Action
      label="Reboot"
      title={`Reboot ${node}`}
      operation="rebootNodes"
      input={{ steps, timeoutMs }}
      changes={[{ subject: `node/${node}`, action: 'update', notes: [does, ...notes, ...warnings] }]}
      command={ctl('node', 'reboot', node)}
      look="danger"
      isIncomplete={preview.isFetching || !preview.isSuccess}
      onOpen={() => {
        setProgress('');
        setOpen(true);
      }}
      onClose={() => setOpen(false)}
      onProgress={(event) => setProgress(event.type === 'progress' ? (event.rows[0]?.text ?? '') : 'waiting for the store')}
      showResult={({ outcome, pending }) => (
        <p>
          <Sentence text={outcome === 'done' ? `${node} has rebooted` : `Stopped: ${progress}. ${pending?.advice ?? ''}`} />
        </p>
      )}
    >
      <Loaded query={preview}>{() => <p role="status">{progress}</p>}</Loaded>
    </Action>
  );
}
