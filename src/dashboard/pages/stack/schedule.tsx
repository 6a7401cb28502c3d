// When a stack is backed up, whether it is restored automatically, and the form that changes both.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Facts, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { durationText } from '#dashboard/ui/text.tsx';

type Schedule = ResultOf<'readBackupSchedule'>;

const eachMinute = '* * * * *';
const presets = [
  { value: eachMinute, label: 'Each minute' },
  { value: '*/15 * * * *', label: 'Every 15 minutes' },
  { value: '@hourly', label: 'Each hour' },
  { value: '@daily', label: 'Each day' },
];
const choices = [
  { value: 'default', label: 'As its files or the cluster say' },
  ...presets,
  { value: 'other', label: 'Another schedule' },
];

export function BackupSchedule({ stack }: { stack: string }) {
  const query = useOperation('readBackupSchedule', { stack }, { watch: ['stack', 'service', 'backup-target'] });
  return (
    <Section title="Backup schedule" actions={query.data && <Change stack={stack} current={query.data} />}>
      <div className="card padded">
        <Loaded query={query}>{(found) => <Facts facts={factsOf(found)} />}</Loaded>
      </div>
    </Section>
  );
}

function factsOf({ overrides, recover, schedule, target }: Schedule) {
  const preset = presets.find(({ value }) => value === schedule?.cron);
  const times = schedule && (preset?.label ?? `${schedule.cron} (${schedule.time_zone})`);
  const ages = [...Map.groupBy(recover, ({ max_age_s: maxAgeS }) => maxAgeS)].map(([maxAgeS, services]) => (
    <p key={maxAgeS}>
      <ServiceLinks names={services.map(({ service }) => service)} />, from a backup up to {durationText(maxAgeS)} old
      {maxAgeS !== overrides.max_age_s && ' (set in its files)'}
    </p>
  ));
  const withoutRecover = overrides.max_age_s === undefined ? 'Off' : 'On, but no service has data';
  const withoutTarget = schedule ? 'None. No backup runs until its target is added' : 'None';
  return {
    Schedule: times ?? 'None',
    Target: target ?? withoutTarget,
    Recover: ages.length > 0 ? ages : withoutRecover,
  };
}

function Change({ current: { overrides, recover }, stack }: { stack: string; current: Schedule }) {
  const { bind, set, values } = useFields({ choice: 'default', cron: '', maxAge: '' });
  const [recovers, setRecovers] = useState(false);
  const wasOn = overrides.max_age_s !== undefined || recover.length > 0;
  const schedule = values.choice === 'other' ? values.cron.trim() : values.choice;

  const maxAge = (recovers && values.maxAge.trim()) || undefined;
  // The files keep their own recover, unless the user gives it another age.
  const turnsOn = recovers && !wasOn;
  const input = { stack, schedule, recover: turnsOn || maxAge !== undefined, noRecover: wasOn && !recovers, maxAge };

  const reset = (): void => {
    const cron = overrides.schedule ?? 'default';
    const isListed = choices.some(({ value }) => value === cron);
    set({ choice: isListed ? cron : 'other', cron: isListed ? '' : cron, maxAge: '' });
    setRecovers(wasOn);
  };
  const chooseRecover = (isChecked: boolean): void => {
    setRecovers(isChecked);
    if (isChecked && values.choice === 'default') set({ choice: eachMinute });
  };

  return (
    <Action
      label="Change the schedule"
      title={`Change the backup schedule of ${stack}`}
      operation="setBackupSchedule"
      input={input}
      stack={stack}
      isIncomplete={schedule === ''}
      command={commandLine('setBackupSchedule', input)}
      onOpen={reset}
    >
      <SelectField
        label="Schedule"
        hint="Your choices replace those at the top of the compose file, and stay for later deployments."
        options={choices}
        {...bind('choice')}
      />
      {values.choice === 'other' && <TextField label="Cron expression" placeholder="0 3 * * *" {...bind('cron')} />}
      <CheckField
        label="Recover: restore the app on another machine if its own is lost. An outage of the store then stops the app"
        checked={recovers}
        onChange={chooseRecover}
      />
      {recovers && (
        <TextField
          label="Maximum age of that backup"
          hint="The most data that you accept to lose, such as 10m. By default two intervals, and at least 5m."
          placeholder={overrides.max_age_s === undefined ? '' : `${overrides.max_age_s}s`}
          {...bind('maxAge')}
        />
      )}
    </Action>
  );
}
