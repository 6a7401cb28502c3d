// The action that starts a rebalance.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { type Change, Changes } from '#dashboard/ui/changes.tsx';
import { Loaded } from '#dashboard/ui/layout.tsx';
import { printable } from '#dashboard/ui/text.tsx';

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
      command={withData ? commandLine('startRebalance', { withData: true }) : commandLine('startRebalance')}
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
