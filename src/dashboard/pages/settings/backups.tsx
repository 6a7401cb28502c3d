// The targets of backups, and what a restore needs after the loss of all machines.
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { call } from '#dashboard/api/client.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { changeOf } from '#dashboard/ui/changes.tsx';
import { CheckField, CopyField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Failure, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { count, Paragraph, printable, Status, Time } from '#dashboard/ui/text.tsx';
import { RecoveryKey } from './recovery-key.tsx';
import { blankTarget, storageOf, TargetFields, typeNames } from './target-fields.tsx';

type Target = ResultOf<'listBackupTargets'>[number];

export function BackupTargets() {
  const targets = useOperation('listBackupTargets', {}, { watch: ['backup-target', 'backup', 'volume'] });
  const isOperator = useMay('addBackupTarget');
  const actionsOf = (target: Target) => (
    <>
      <Action
        label="Test"
        title={`Test the target ${target.name}`}
        operation="testBackupTarget"
        input={{ name: target.name }}
        command={commandLine('testBackupTarget', { name: target.name })}
        showResult={(tested) => <Tested {...tested} />}
      >
        <p>
          {target.type === 'directory'
            ? 'Each node looks for the directory.'
            : 'A controller writes, reads and deletes a small file.'}
        </p>
      </Action>
      <SaveTarget targets={[target]} existing={target} />
      <RemoveTarget {...target} />
    </>
  );
  return (
    <>
      <Section
        title="Backup targets"
        note={<Link href="/volumes">Backups of volumes</Link>}
        actions={targets.data && <SaveTarget targets={targets.data} />}
      >
        <LoadedTable
          label="backup targets"
          query={targets}
          keyOf={({ name }) => name}
          empty={
            <Empty title="Nothing is backed up yet">
              <p>
                Once an operator adds a backup target, databases and the data in volumes are backed up daily.{' '}
                <Link href="/volumes">Volumes</Link> names those that are not, such as bind mounts.
              </p>
            </Empty>
          }
          columns={[
            { title: 'Target', cell: ({ name }) => <strong>{name}</strong> },
            {
              title: 'Type',
              kind: 'detail',
              cell: (target) => `${typeNames[target.type]}${target.is_default ? ', default' : ''}`,
            },
            {
              title: 'Location',
              kind: 'detail',
              cell: ({ location }) => <span className="clipped">{printable(location)}</span>,
            },
            { title: 'Backups', kind: 'detail', cell: ({ backups }) => backups },
            { title: 'Actions', kind: 'actions', cell: actionsOf },
          ]}
        />
      </Section>
      {isOperator && targets.data && <Recovery targets={targets.data} />}
    </>
  );
}

function Tested({ message, warnings }: ResultOf<'testBackupTarget'>) {
  return (
    <Notice
      tone={warnings.length > 0 ? 'warn' : 'good'}
      title={`The test has passed${warnings.length > 0 ? ', with warnings' : ''}`}
    >
      {[message, ...warnings].map((text) => (
        <Paragraph key={text} text={text} />
      ))}
    </Notice>
  );
}

/** Shows that a backup target is saved, with the result of its test. Runs that test if the saving did not. */
function Saved({ excluded, name, tested }: ResultOf<'addBackupTarget'>) {
  const { data, error } = useQuery({
    queryKey: ['testBackupTarget', name],
    queryFn: ({ signal }) => tested ?? call('testBackupTarget', { name }, { signal }),
    staleTime: 'static',
    refetchInterval: false,
    meta: { watch: [] },
    gcTime: 0,
  });
  return (
    <>
      <p role="status">
        The target {name} is saved. {error ? 'Its test has failed: correct it with Change.' : !data && 'Testing it…'}
      </p>
      {error ? <Failure error={error} /> : data && <Tested {...data} />}
      {excluded.length > 0 && (
        <Notice tone="warn" title={`Still excluded from backups: ${printable(excluded.join(', '))}`} />
      )}
    </>
  );
}

/**
 * Shows the action that adds a backup target, or changes the `existing` one. If the location of a target with backups
 * changes, the user must confirm having copied them.
 */
function SaveTarget({ targets, existing }: { targets: readonly Target[]; existing?: Target }) {
  const fields = useFields(blankTarget(existing));
  const [isCopied, setCopied] = useState(false);
  const { accessKeyId, name, privateKey, secretAccessKey, type } = fields.values;
  const storage = storageOf(fields.values);
  const { hostKey, location, region } = storage;
  const before = targets.find((target) => target.name === name);
  const backupsAtOldLocation = before && before.location !== location ? before.backups : 0;
  const force = backupsAtOldLocation > 0 && isCopied;
  const canKeepKeys = before?.location === location;
  const keepKeys = canKeepKeys && accessKeyId + secretAccessKey + privateKey === '';
  // Without a region, the target would keep its own.
  const dropsRegion = canKeepKeys && before.region !== undefined && region === undefined;
  const replaced = before && !keepKeys ? ', and its keys are replaced,' : '';
  const testNotes =
    type === 'directory' ? [] : [`it is saved${replaced} only after a controller has written and read a file there`];
  const note =
    type === 'directory'
      ? 'backups stay on the node that made them, so they survive neither its loss nor an intruder; S3 and SFTP do'
      : 'keep its location, its keys and the recovery key outside of the cluster: a restore of everything needs all three';
  const previousFields = before && { location: before.location, region: before.region, host_key: before.host_key };
  const change = changeOf(`backup-target/${name}`, previousFields, { location, region, host_key: hostKey });
  const reset = (): void => {
    fields.reset();
    setCopied(false);
  };
  return (
    <Action
      label={existing ? 'Change' : 'Add a backup target'}
      {...(!existing && { look: 'primary' })}
      title={existing ? `Change the target ${name}` : 'Add a backup target'}
      operation="addBackupTarget"
      input={{ name, force, keepKeys, ...storage, ...(dropsRegion && { region: '' }) }}
      changes={[{ ...change, notes: [...testNotes, note] }]}
      command={commandLine('addBackupTarget', {
        name: name || 'NAME',
        location: location || 'LOCATION',
        region,
        hostKey,
        force,
        keepKeys,
        dropsRegion,
      })}
      isIncomplete={backupsAtOldLocation > 0 && !isCopied}
      onOpen={reset}
      onClose={reset}
      showResult={(added) => <Saved {...added} />}
    >
      <TargetFields {...fields} isNamed={existing !== undefined} canKeepKeys={canKeepKeys} />
      {backupsAtOldLocation > 0 && (
        <CheckField
          label={`I have copied its ${count(backupsAtOldLocation, 'backup')} to the new location`}
          checked={isCopied}
          onChange={setCopied}
        />
      )}
    </Action>
  );
}

function RemoveTarget({ backups, name, services }: Target) {
  const [force, setForce] = useState(false);
  const uses = `it has ${count(backups, 'backup')}, and is in use by ${count(services.length, 'service')}`;
  const isUsed = backups + services.length > 0;
  return (
    <Action
      label="Remove"
      look="danger"
      title={`Remove the target ${name}`}
      operation="removeBackupTarget"
      input={{ name, force }}
      changes={[
        {
          subject: `backup-target/${name}`,
          action: 'delete',
          notes: [uses, 'its keys are deleted, and its files stay'],
        },
      ]}
      command={commandLine('removeBackupTarget', { name, force })}
      isIncomplete={isUsed && !force}
      onOpen={() => setForce(false)}
    >
      {isUsed && (
        <CheckField label="Its backups can't be restored until I add it again" checked={force} onChange={setForce} />
      )}
    </Action>
  );
}

/** Shows the state of the cluster's own backup, and what a restore needs. */
function Recovery({ targets }: { targets: readonly Target[] }) {
  const controllers = useRecords('controller');
  return (
    <Section title="Backup of the cluster" note="Its records and keys, which open all other backups">
      <Loaded query={controllers}>
        {(found) => (
          <div className="card padded column">
            <ClusterBackup controllers={found} targets={targets} />
            <p>
              To restore everything after all machines are lost, keep three things outside of the cluster: the location
              of the oldest S3 or SFTP target, its keys, and the <strong>recovery key</strong>. The installer has
              printed that key once; it starts with <code>AGE-SECRET-KEY-1</code>. The cluster does not have it.
            </p>
            <RecoveryKey />
            <details>
              <summary>If you do not have the recovery key</summary>
              <CopyField
                label="Create a new one in a terminal, as root on a controller's machine"
                text={commandLine('replaceRecoveryKey')}
                hint="Earlier backups still need the previous key."
              />
            </details>
          </div>
        )}
      </Loaded>
    </Section>
  );
}

/** Backups are daily. */
const oldestMs = 26 * 3_600_000;

/** Shows when the cluster itself was last backed up to another machine, or why it was not. */
function ClusterBackup({
  controllers,
  targets,
}: {
  controllers: readonly RecordOf<'controller'>[];
  targets: readonly Target[];
}) {
  const backups = controllers
    .flatMap(({ backup }) => backup ?? [])
    .sort((a, b) => (b.at ?? '').localeCompare(a.at ?? ''));
  if (backups.length === 0) return <Status tone="warn">No controller reports a backup</Status>;
  const failed = backups.find((backup) => backup.failed)?.failed;
  if (failed) return <Status tone="bad">A controller could not {failed} it</Status>;
  const saved = backups.find(({ copied }) => targets.some(({ name }) => name === copied?.target));
  const { at = '', copied } =
    saved ?? backups.find((backup) => backup.copied && backup.copied.target === undefined) ?? {};
  if (!copied) return <Status tone="warn">Not at an S3 or SFTP target yet</Status>;
  const tone = Date.now() - Date.parse(at) < oldestMs ? 'good' : 'warn';
  return (
    <p>
      <Status tone={tone}>{saved ? `Saved at ${copied.target}` : 'Copied by a command'}</Status> · <Time at={at} />
    </p>
  );
}
