// What a user can do to a whole stack.
import { useRef, useState } from 'react';
import { Link, useLocation } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { isOfDatabase, ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, SelectField, TextField } from '#dashboard/ui/fields.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';
import { type OfStack, useServiceRecords } from './stack.ts';

function Affected({ services }: { services: readonly { name: string }[] }) {
  return (
    <p className="muted">
      Services: <ServiceLinks names={services.map(({ name }) => name)} />
    </p>
  );
}

export function StackActions({ record, services, stack }: OfStack) {
  const [, navigate] = useLocation();
  const mayDeleteData = useMay('deleteVolume', stack);
  const records = useServiceRecords(stack).data ?? [];
  const permanent = records.filter(({ kind, run, schedule }) => run && (kind !== 'job' || schedule));
  const stopped = permanent.filter((service) => service.stopped);
  const running = permanent.filter((service) => !service.stopped);
  return (
    <>
      {stopped.length > 0 && (
        <Action
          label="Start"
          look="primary"
          title={`Start ${stack}`}
          operation="startStack"
          input={{ stack }}
          stack={stack}
          command={commandLine('startStack', { stack })}
        >
          <p>The stopped services start with their settings and their data.</p>
          <Affected services={stopped} />
        </Action>
      )}
      {running.some((service) => service.kind !== 'job' && !isOfDatabase(service)) && <Redeploy stack={stack} />}
      {services.length > 0 && <Clone stack={stack} />}
      {running.length > 0 && (
        <Action
          label="Stop"
          title={`Stop ${stack}`}
          operation="stopStack"
          input={{ stack }}
          stack={stack}
          command={commandLine('stopStack', { stack })}
        >
          <p>
            The app is offline until you start it, or deploy its files or a commit. Its settings and volumes stay. Files
            outside of volumes are lost.
          </p>
          <Affected services={running} />
        </Action>
      )}
      <Action
        label="Delete"
        look="danger"
        title={`Delete ${stack}`}
        operation="deleteStack"
        input={{ stack, confirm: true }}
        stack={stack}
        changes={services.map((service) => ({ subject: `service/${service.service}`, action: 'delete' }))}
        command={commandLine('deleteStack', { stack, confirm: true })}
        onDone={() => navigate('/')}
      >
        {record?.clone && mayDeleteData ? (
          <p>
            This clone is deleted permanently, with its volumes, databases and secrets. {record.clone.of} stays as it
            is.
          </p>
        ) : (
          <p className="muted">
            Its instances stop. The data in its volumes stays. With data, its history, variables, domains and databases
            stay for a later deployment. Otherwise they are deleted.
          </p>
        )}
      </Action>
    </>
  );
}

/** Shows the button that copies a stack with its data, and then leads to the clone. */
function Clone({ stack }: { stack: string }) {
  const [, navigate] = useLocation();
  const [name, setName] = useState('');
  const [backup, setBackup] = useState('');
  const [allowInternet, setAllowInternet] = useState(false);
  const warnings = useRef<string[]>([]);
  const input = { stack, name, allowInternet, ...(backup !== '' && { backup }) };
  const reset = (): void => {
    setName(`${stack}-staging`);
    setBackup('');
    setAllowInternet(false);
    warnings.current = [];
  };
  return (
    <Action
      label="Clone"
      title={`Clone ${stack}`}
      operation="cloneStack"
      input={input}
      stack={stack}
      isIncomplete={name === ''}
      command={commandLine('cloneStack', input)}
      onOpen={reset}
      onProgress={(event) => event.type === 'warning' && warnings.current.push(event.message)}
      showResult={() =>
        warnings.current.length > 0 && (
          <Notice tone="warn" title="The clone is being created">
            {warnings.current.map((warning) => (
              <p key={warning}>{warning}</p>
            ))}
            <Link href={`/stacks/${name}`}>Open {name}</Link>
          </Notice>
        )
      }
      onDone={() => warnings.current.length === 0 && navigate(`/stacks/${name}`)}
    >
      <p>
        The clone gets a copy of the data and the secrets, and {stack} keeps running. Its routes get their own host
        names and a login, and its cron jobs are paused.
      </p>
      <TextField label="Name" value={name} onChange={(event) => setName(event.target.value)} />
      <BackupField stack={stack} value={backup} onChange={setBackup} />
      <CheckField
        label="Let it reach the internet, where it can send mail as the original does"
        checked={allowInternet}
        onChange={setAllowInternet}
      />
    </Action>
  );
}

function BackupField({ onChange, stack, value }: { stack: string; value: string; onChange: (id: string) => void }) {
  const backups = useOperation('listStackBackups', { stack }).data ?? [];
  const complete = backups.filter(({ state }) => state === 'complete');
  const options = complete.map(({ at, backup_id: id }) => ({
    value: id,
    label: `As of ${new Date(at).toLocaleString()}`,
  }));
  return (
    <SelectField
      label="Data"
      options={[{ value: '', label: 'As it is now' }, ...options]}
      value={value}
      onChange={(event) => onChange(event.target.value)}
    />
  );
}

/** Shows where a clone or a preview comes from, and where its password is. */
export function CloneNotice({ record }: Pick<OfStack, 'record'>) {
  if (!record?.clone) return null;
  const { allows_internet: allowsInternet, of, pull_request: pullRequest } = record.clone;
  const isPreview = pullRequest !== undefined;
  return (
    <Notice tone="idle" title={isPreview ? 'This is a preview' : 'This is a clone'}>
      <p>
        {isPreview ? `It runs the pull request #${pullRequest}` : 'It is a copy'} of{' '}
        <Link href={`/stacks/${of}`}>{of}</Link>, and reaches{' '}
        {allowsInternet ? 'the internet, but no other stack' : 'neither the internet nor other stacks'}. Its routes ask
        for the user clone, with <Link href={`/secrets/${record.stack}/clone-password`}>this password</Link>.
        {isPreview && ' It is deleted with its data when the pull request is closed.'}
      </p>
    </Notice>
  );
}

/** Shows the button that deploys a stack again, with the same images or with newer ones, and then leads to its log. */
function Redeploy({ stack }: { stack: string }) {
  const [, navigate] = useLocation();
  const [pulls, setPulls] = useState(false);
  const operation = pulls ? 'pullStack' : 'redeployStack';
  const hasDeployed = (written: readonly { kind: string; action: string }[]): boolean =>
    written.some(({ action, kind }) => kind === 'deployment' && action === 'created');
  return (
    <Action
      label="Redeploy"
      title={`Redeploy ${stack}`}
      operation={operation}
      input={{ stack }}
      stack={stack}
      command={commandLine(operation, { stack })}
      onOpen={() => setPulls(false)}
      showResult={(written) => !hasDeployed(written) && <Notice tone="idle" title="No tag names a newer image" />}
      onDone={(written) => hasDeployed(written) && navigate(`/stacks/${stack}/deployments`)}
    >
      <p>
        {pulls
          ? 'Each service whose tag names a newer image gets that image, also a database. The others keep running.'
          : 'Each running service gets new containers, with the same image and settings.'}{' '}
        Volumes stay; files outside of them are lost. A service with a volume or a published port has a short downtime.
      </p>
      <CheckField label="Pull newer images" checked={pulls} onChange={setPulls} />
    </Action>
  );
}
