// What a user can do to a service.
import { useState } from 'react';
import { useLocation } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { isOfDatabase } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import type { Change, Difference } from '#dashboard/ui/changes.tsx';
import { CheckField, TextField } from '#dashboard/ui/fields.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';
import { type OfService, rollsOut } from './service.ts';

function updateOf(name: string, differences: readonly Difference[], ...notes: string[]): Change[] {
  return [{ subject: `service/${name}`, action: differences.length > 0 ? 'update' : 'unchanged', differences, notes }];
}

export function ServiceActions({ service }: OfService) {
  const { name, stack, stopped } = service;
  const [, navigate] = useLocation();
  return (
    <>
      {stopped && <Start service={service} />}
      {rollsOut(service) && service.mode !== 'global' && <Scale service={service} />}
      {rollsOut(service) && !stopped && <Restart service={service} />}
      {!stopped && <Stop service={service} />}
      <Action
        label="Delete"
        look="danger"
        title={`Delete ${name}`}
        operation="deleteRecords"
        input={{ kind: 'service', ids: [name] }}
        stack={stack}
        changes={[
          {
            subject: `service/${name}`,
            action: 'delete',
            notes: ['its instances stop; the data in their volumes stays'],
          },
        ]}
        command={commandLine('deleteRecords', { kind: 'service', ids: [name] })}
        onDone={() => navigate('/')}
      />
    </>
  );
}

function Start({ service: { name, stack } }: OfService) {
  return (
    <Action
      label="Start"
      look="primary"
      title={`Start ${name}`}
      operation="startService"
      input={{ service: name }}
      stack={stack}
      command={commandLine('startService', { service: name })}
    >
      <p>It starts with its settings and its data.</p>
    </Action>
  );
}

function Stop({ service }: OfService) {
  const { name, stack } = service;
  return (
    <Action
      label="Stop"
      title={`Stop ${name}`}
      operation="stopService"
      input={{ service: name }}
      stack={stack}
      command={commandLine('stopService', { service: name })}
    >
      <p>
        It is offline until you start or deploy it. Its settings and volumes stay. Files outside of volumes are lost.
      </p>
      {isOfDatabase(service) && <Notice tone="warn" title="No app can reach its database on this server until then" />}
    </Action>
  );
}

/** Shows the button that replaces the instances of a service. Outside of a stack, that redeploys the whole app. */
function Restart({ service }: OfService) {
  const { name, stack } = service;
  const [pulls, setPulls] = useState(false);
  const isApp = stack === undefined && !isOfDatabase(service);
  const label = isApp ? 'Redeploy' : 'Restart';
  const input = { service: name, keepsPin: !pulls };
  return (
    <Action
      label={label}
      title={`${label} ${name}`}
      operation="restartService"
      input={input}
      stack={stack}
      command={commandLine('restartService', input)}
      onOpen={() => setPulls(false)}
    >
      <p>A rollout replaces each instance with a new one. Volumes stay; files outside of them are lost.</p>
      {isApp && service.run?.image && <CheckField label="Pull a newer image" checked={pulls} onChange={setPulls} />}
    </Action>
  );
}

/** Shows the button that changes a service's number of instances. */
function Scale({ service: { name, stack, stopped, replicas: before = 1 } }: OfService) {
  const [text, setText] = useState('');
  const after = Number(text);
  const differences = [
    ...(after === before ? [] : [{ path: 'replicas', before, after }]),
    ...(stopped ? [{ path: 'stopped', before: true }] : []),
  ];
  const isValid = /^\d+$/.test(text);
  return (
    <Action
      label="Scale"
      title={`Scale ${name}`}
      operation="scaleServices"
      input={{ replicas: { [name]: after } }}
      stack={stack}
      changes={updateOf(name, isValid ? differences : [])}
      command={commandLine('scaleServices', { replicas: { [name]: text } })}
      isIncomplete={!isValid || differences.length === 0}
      onOpen={() => setText(String(before))}
    >
      <TextField
        label="Instances"
        type="number"
        min={0}
        required
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
    </Action>
  );
}

/** Shows the button that pauses a service's rollout, or resumes a paused one. */
export function Pause({ service: { name, stack, update } }: OfService) {
  const isPaused = update?.paused === true;
  const label = isPaused ? 'Resume' : 'Pause';
  const operation = isPaused ? 'resumeRollout' : 'pauseRollout';
  return (
    <Action
      key={label}
      label={label}
      title={`${label} the rollout of ${name}`}
      operation={operation}
      input={{ service: name }}
      stack={stack}
      changes={updateOf(name, [{ path: 'update.paused', before: isPaused, after: !isPaused }])}
      command={commandLine(operation, { service: name })}
    />
  );
}

interface RollBackProps extends OfService {
  to: ResultOf<'compareRevisions'>[number];
  onOpen?: () => void;
  onClose?: () => void;
}

export function RollBack({ service: { name, stack }, to: { revision, number }, ...events }: RollBackProps) {
  const to = number ?? revision;
  return (
    <Action
      label="Roll back"
      title={`Roll ${name} back to revision ${to}`}
      operation="undoRollout"
      input={{ service: name, toRevision: revision }}
      stack={stack}
      command={commandLine('undoRollout', { service: name, toRevision: String(to) })}
      {...events}
    />
  );
}
