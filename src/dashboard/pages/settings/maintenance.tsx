// The maintenance window, in which the machines install their updates, and the result of the last one.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Facts, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Paragraph, Time } from '#dashboard/ui/text.tsx';

type Status = ResultOf<'showMaintenanceWindow'>;
type MaintenanceWindow = NonNullable<Status['window']>;

const hoursOf = ({ duration_s: seconds }: MaintenanceWindow): number => Number((seconds / 3600).toFixed(2));
const describe = (window: MaintenanceWindow): string =>
  `${window.cron} in ${window.time_zone}, for ${hoursOf(window)} h`;

export function Maintenance() {
  const status = useOperation('showMaintenanceWindow', {}, { watch: ['cluster', 'reboot'] });
  const window = status.data?.window;
  const actions = status.data && (
    <>
      {window && <UnsetWindow window={window} />}
      <SetWindow key={window?.since} window={window} />
    </>
  );
  return (
    <Section title="Maintenance window" actions={actions}>
      <Loaded query={status}>{(loaded) => <WindowStatus status={loaded} />}</Loaded>
    </Section>
  );
}

function WindowStatus({ status }: { status: Status }) {
  const { advice_actions: actions, last, next_at: nextAt, nodes, warnings, window } = status;
  if (!window)
    return (
      <Empty title="Machines are not updated automatically">
        In a maintenance window, they install the updates of their operating system and of PhotonCloud.
      </Empty>
    );

  const facts = {
    Schedule: describe(window),
    Machines: nodes.join(', ') || 'None',
    'Next window': nextAt && <Time at={nextAt} />,
    'Last window': last && <Time at={last.opened_at} />,
    Result: last?.result,
  };
  return (
    <div className="column">
      <Facts facts={facts} />
      {warnings.length > 0 && (
        <Notice tone="warn" title="Check the window">
          {warnings.map((text) => (
            <Paragraph key={text} text={text} actions={actions} />
          ))}
        </Notice>
      )}
    </div>
  );
}

function SetWindow({ window }: { window: MaintenanceWindow | undefined }) {
  const { values, bind, reset } = useFields({
    schedule: window?.cron ?? '0 4 * * 0',
    timeZone: window?.time_zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone,
    hours: String(window ? hoursOf(window) : 4),
  });
  const { schedule, timeZone, hours } = values;
  const durationMs = Math.round(3_600_000 * Number(hours));
  const label = window ? 'Change the window' : 'Set a window';
  const difference = {
    path: 'maintenance_window',
    before: window && describe(window),
    after: `${schedule} in ${timeZone}, for ${hours} h`,
  };
  const notes = ["a machine reboots if its updates need that, and apps that can't move are down meanwhile"];
  return (
    <Action
      label={label}
      look="primary"
      title={label}
      operation="setMaintenanceWindow"
      input={{ schedule, timeZone, durationMs }}
      isIncomplete={schedule === '' || timeZone === '' || !(durationMs > 0)}
      changes={[{ subject: 'cluster', action: 'update', differences: [difference], notes }]}
      command={commandLine('setMaintenanceWindow', { schedule, timeZone, duration: `${hours}h` })}
      onClose={reset}
    >
      <TextField label="Schedule" hint="As in cron: 0 4 * * 0 is each Sunday at 04:00" {...bind('schedule')} />
      <div className="fields">
        <TextField label="Time zone" {...bind('timeZone')} />
        <TextField label="Hours" hint="No machine begins its update later" {...bind('hours')} />
      </div>
    </Action>
  );
}

function UnsetWindow({ window }: { window: MaintenanceWindow }) {
  const differences = [{ path: 'maintenance_window', before: describe(window) }];
  const notes = ['a machine that has begun its update finishes it'];
  return (
    <Action
      label="Remove the window"
      look="danger"
      title="Remove the maintenance window"
      operation="unsetMaintenanceWindow"
      input={{}}
      changes={[{ subject: 'cluster', action: 'update', differences, notes }]}
      command={commandLine('unsetMaintenanceWindow')}
    />
  );
}
