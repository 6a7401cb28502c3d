// The action that starts a rebalance, and the steps of the one that is under way.
import { useState } from 'react';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { type Change, Changes } from '#dashboard/ui/changes.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { ctl, printable, Sentence } from '#dashboard/ui/text.tsx';
import { Meter } from '#dashboard/ui/usage.tsx';

type Preview = ResultOf<'previewRebalance'>;
type Step = Preview['steps'][number];

const nameOf = ({ data_of: slots, service, slot }: Step): string => slots?.join(', ') ?? `${service}/${slot}`;

function changesOf({ stays, steps }: Preview): Change[] {
  return [
    ...steps.map(
      (step): Change => ({
        subject: `${nameOf(step)} to ${step.to}`,
        action: 'update',
        differences: [{ path: 'node_id', before: step.from, after: step.to }],
        notes: step.data_of && ['its data moves too, and it stops for the last pass'],
      }),
    ),
    ...stays.map(
      ({ problem, service }): Change => ({ subject: service, action: 'unchanged', notes: [printable(problem)] }),
    ),
  ];
}

export function StartRebalance() {
  const [isOpen, setOpen] = useState(false);
  const [withData, setWithData] = useState(false);
  const preview = useOperation('previewRebalance', { withData }, { enabled: isOpen, watch: ['rebalance'] });
  return (
    <Action
      label="Rebalance"
      title="Move instances to nodes that have joined or returned"
      operation="startRebalance"
      input={{ withData }}
      command={withData ? ctl('rebalance', '--with-data') : ctl('rebalance')}
      isIncomplete={
        preview.isFetching || !preview.isSuccess || preview.data.under_way || preview.data.steps.length === 0
      }
      onOpen={() => setOpen(true)}
      onClose={() => setOpen(false)}
    >
      <label className="row">
        <input type="checkbox" checked={withData} onChange={({ target }) => setWithData(target.checked)} />
        Also move instances with data
      </label>
      <Loaded query={preview}>
        {(found) => (found.under_way ? <p>A rebalance is under way.</p> : <Changes changes={changesOf(found)} />)}
      </Loaded>
    </Action>
  );
}

export function RebalanceProgress() {
  const [rebalance] = useRecords('rebalance').data ?? [];
  const steps = rebalance?.steps ?? [];
  const open = steps.filter(({ state }) => state === undefined || state === 'waiting' || state === 'moving');
  if (open.length === 0) return null;
  const done = steps.filter(({ state }) => state === 'done').length;
  return (
    <Notice tone="busy" title={`Rebalancing: ${done} of ${steps.length} done`}>
      <Meter label="Steps that have ended" share={1 - open.length / steps.length} />
      {steps
        .filter(({ state }) => state !== undefined && state !== 'done')
        .map((step) => (
          <p key={`${nameOf(step)} ${step.to}`}>
            <Sentence text={`${nameOf(step)} to ${step.to}: ${step.state}${step.problem ? `, ${step.problem}` : ''}`} />
          </p>
        ))}
      <div className="row">
        <Action
          label="Cancel rebalance"
          title="Cancel the rebalance"
          operation="cancelRebalance"
          input={{}}
          changes={[
            { subject: 'rebalance', action: 'update', notes: ['instances that have moved stay on their new nodes'] },
          ]}
          command={ctl('rebalance', '--cancel')}
        />
      </div>
    </Notice>
  );
}
