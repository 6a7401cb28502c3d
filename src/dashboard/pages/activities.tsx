// The long work of the controller, such as moves and reboots: its state, its progress, and the action that cancels it.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Notice, Section } from '#dashboard/ui/layout.tsx';
import { Sentence, Status, type Tone, wordsOf } from '#dashboard/ui/text.tsx';
import { Meter } from '#dashboard/ui/usage.tsx';

export type Activity = ResultOf<'listActivities'>[number];
type ActivityKind = Activity['kind'];

const watch = [
  'move',
  'volume-order',
  'rebalance',
  'reboot',
  'database-change',
  'takeover',
  'backup-request',
  'stack-backup',
] as const;

/** Returns the activities of a kind, or of all kinds; the newest first. */
export function useActivities(kind?: ActivityKind) {
  return useOperation('listActivities', { kind }, { watch });
}

const outcomeTones: Partial<Record<Activity['state'], Tone>> = {
  succeeded: 'good',
  failed: 'bad',
  rolled_back: 'bad',
  superseded: 'idle',
  cancelled: 'idle',
};

export function hasEnded({ state }: Activity): boolean {
  return state in outcomeTones;
}

export function idOf({ kind, name }: Activity): string {
  return name === undefined ? kind : `${kind}/${name}`;
}

export function ActivityState({ activity: { state } }: { activity: Activity }) {
  return <Status tone={outcomeTones[state] ?? 'busy'}>{wordsOf(state)}</Status>;
}

export function ActivityProgress({ activity }: { activity: Activity }) {
  const { description, message, share } = activity;
  return (
    <>
      <Sentence text={message} actions={activity.advice_actions} />
      {share !== undefined && <Meter label={`Progress of the ${description}`} share={share} />}
    </>
  );
}

/** Shows the activities that have not ended, of one kind or of all. Shows nothing if there is none. */
export function ActivitiesUnderWay({ kind }: { kind?: ActivityKind }) {
  const open = useActivities(kind).data?.filter((activity) => !hasEnded(activity)) ?? [];
  if (open.length === 0) return null;
  return (
    <Section title="Under way" note={open.length}>
      {open.map((activity) => (
        <Notice key={idOf(activity)} tone="busy" title={<Sentence text={activity.description} />}>
          <div>
            <ActivityProgress activity={activity} />
          </div>
          <div>
            <CancelActivity activity={activity} />
          </div>
        </Notice>
      ))}
    </Section>
  );
}

const cancellations: Partial<Record<ActivityKind, { label: string; effect: string }>> = {
  move: { label: 'Cancel move', effect: 'the service keeps its data where it is' },
  rebalance: { label: 'Cancel rebalance', effect: 'instances that have moved stay on their new nodes' },
  reboot: { label: 'Cancel reboot', effect: 'no further machine reboots' },
  'os-update': { label: 'Cancel update', effect: 'no further machine is updated' },
  'database-change': { label: 'Cancel the change', effect: 'the controller ends it' },
  takeover: { label: 'Cancel takeover', effect: 'the stack is deleted, and its old containers start' },
};
const dismissal = { label: 'Dismiss', effect: 'its failure is no longer a problem' };

/** Cancels an activity, or acknowledges its failure. Shows nothing if the user can do neither. */
export function CancelActivity({ activity }: { activity: Activity }) {
  const { description, is_cancellable: isCancellable, kind, name, stack } = activity;
  const texts = hasEnded(activity) ? dismissal : cancellations[kind];
  if (!isCancellable || !texts) return null;
  return (
    <Action
      label={texts.label}
      title={`${hasEnded(activity) ? 'Dismiss' : 'Cancel'} the ${description}`}
      operation="cancelActivity"
      input={{ kind, name }}
      stack={stack}
      changes={[{ subject: description, action: 'update', notes: [texts.effect] }]}
      command={commandLine('cancelActivity', { kind: idOf(activity) })}
    />
  );
}
