// The repository or the template that a stack comes from, and the progress of its latest commit.
import { useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { shortCommit } from '#model/stacks/origin.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, CopyField, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Facts, Loaded, Notice, Section } from '#dashboard/ui/layout.tsx';
import { Output, Paragraph, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { hostOf, newSeed } from '#dashboard/ui/values.ts';
import { BuildLog } from './build-log.tsx';
import { Previews } from './previews.tsx';

type Sources = Required<NonNullable<RecordOf<'stack'>['source']>>;
type Attempt = NonNullable<RecordOf<'stack-status'>['attempt']>;

const tones = {
  fetching: 'busy',
  building: 'busy',
  deploying: 'busy',
  restoring: 'bad',
  deployed: 'good',
  failed: 'bad',
  needs_grant: 'warn',
} as const;

export default function Source({ record: { clone, source, stack } }: { record: RecordOf<'stack'> }) {
  if (source?.git)
    return (
      <>
        <Repository stack={stack} git={source.git} />
        {!clone?.is_disposable && <Previews stack={stack} settings={source.git.previews} />}
      </>
    );
  return source?.template && <Template stack={stack} template={source.template} />;
}

/** Shows the git repository that a stack follows, and the state of its latest commit. */
function Repository({ stack, git }: { stack: string; git: Sources['git'] }) {
  const statuses = useRecords('stack-status', stack);
  const status = statuses.data?.find((status) => status.stack === stack);
  // A status that belongs to another request than the current one is outdated.
  const attempt = status?.attempt?.request === git.request ? status.attempt : undefined;
  const poll = status?.poll?.request === git.request ? status.poll : undefined;
  const facts = {
    Repository: git.url,
    'Branch or tag': git.ref,
    Directory: git.path,
    'New commits': git.paused ? <Status tone="warn">Paused by {git.paused.by}</Status> : 'Are deployed',
    Rehearsal: git.rehearses && 'Each commit is tried on a copy of the data first',
    'Commit status': status?.posted?.problem && `Not posted: ${status.posted.problem}`,
    'Last webhook': status?.webhook_at && <Time at={status.webhook_at} />,
  };
  return (
    <Section
      title="Source"
      actions={
        <RepositoryActions stack={stack} isPaused={git.paused !== undefined} hasFailed={attempt?.state === 'failed'} />
      }
    >
      <div className="card padded column wide">
        <Facts facts={facts} />
        {poll && <Paragraph className="muted" text={poll.message} />}
        <Loaded query={statuses}>
          {() =>
            attempt ? (
              <Commit stack={stack} url={git.url} attempt={attempt} />
            ) : (
              !git.paused && <Status tone="busy">Waiting for a controller</Status>
            )
          }
        </Loaded>
      </div>
    </Section>
  );
}

/** Shows the latest commit while it is no deployment: it is being built, waits for an approval, or has failed before. */
export function UndeployedCommit({ stack, git }: { stack: string; git: Sources['git'] }) {
  const attempt = useRecords('stack-status', stack).data?.find((status) => status.stack === stack)?.attempt;
  if (attempt?.request !== git.request || attempt.state === 'deploying' || attempt.state === 'deployed') return null;
  if (attempt.state === 'failed' && attempt.deployment !== undefined) return null;
  return (
    <div className="card padded column">
      <Commit stack={stack} url={git.url} attempt={attempt} />
    </div>
  );
}

/** Shows the short id of a commit. For a repository with HTTPS, it links to the page of exactly that commit. */
function CommitId({ url, commit }: { url: string; commit: string }) {
  const id = <code>{shortCommit(commit)}</code>;
  const repository = URL.parse(url);
  if (repository?.protocol !== 'https:') return id;
  const page = `${repository.origin}${repository.pathname.replace(/(\.git)?\/?$/, '')}/commit/${commit}`;
  return (
    <a href={page} target="_blank" rel="noreferrer">
      {id}
    </a>
  );
}

/** Shows the attempt to deploy a commit, with its build log, and the approval if it needs a grant. */
function Commit({ stack, url, attempt }: { stack: string; url: string; attempt: Attempt }) {
  const { commit, state, since, message, retry, has_build_log: hasLog, notes_version: version } = attempt;
  const isDeployer = useMay('buildLog', stack);
  return (
    <>
      <div className="row" role="status">
        <strong>
          Commit <CommitId url={url} commit={commit} />
        </strong>
        <span className="muted grow whole">
          <Time at={since} />
        </span>
        <Status tone={tones[state]}>{state === 'needs_grant' ? 'Needs approval' : wordsOf(state)}</Status>
      </div>
      {[message, retry?.message].map((text) => text && <Paragraph key={text} text={text} />)}
      {isDeployer && version !== undefined && <Notes stack={stack} version={version} />}
      {isDeployer && hasLog && (state === 'building' || state === 'failed') && (
        <BuildLog stack={stack} commit={commit} isRunning={state === 'building'} />
      )}
      {state === 'needs_grant' && (
        <div className="row">
          <Action
            label="Approve"
            look="primary"
            title={`Approve commit ${shortCommit(commit)}`}
            operation="approveCommit"
            input={{ stack, commit }}
            changes={[
              { subject: `stack/${stack}`, action: 'update', notes: ['its services are updated to this commit'] },
            ]}
            command={commandLine('approveCommit', { stack, commit })}
          >
            <p className="muted">
              Review the commit <CommitId url={url} commit={commit} /> first. Another one can begin with the same
              digits, so compare the whole id in the command below. You see the host access that it asks for before
              anything is granted.
            </p>
          </Action>
        </div>
      )}
    </>
  );
}

/** Shows the errors, findings and warnings of a commit. */
export function Notes({ stack, version }: { stack: string; version: string }) {
  // Each read is audited.
  const notes = useOperation('commitNotes', { stack, version }, { watch: [], everyMs: Infinity });
  return <Loaded query={notes}>{(lines) => <Output label="Notes of the commit" text={lines.join('\n')} />}</Loaded>;
}

/** Shows the actions on a stack's repository, such as pause, resume and disconnect. */
function RepositoryActions({ stack, isPaused, hasFailed }: { stack: string; isPaused: boolean; hasFailed: boolean }) {
  const [rotate, setRotate] = useState(false);
  const actionProps = (operation: 'resumeStack' | 'pauseStack' | 'disconnectStack', note: string) =>
    ({
      input: { stack },
      stack,
      changes: [{ subject: `stack/${stack}`, action: 'update', notes: [note] }],
      command: commandLine(operation, { stack }),
    }) as const;
  return (
    <div className="row">
      {(isPaused || hasFailed) && (
        <Action
          label={isPaused ? 'Resume' : 'Try again'}
          title={`Deploy the latest commit of ${stack}`}
          operation="resumeStack"
          {...actionProps(
            'resumeStack',
            'the latest commit replaces edits and rollbacks, and new commits are deployed',
          )}
        />
      )}
      {!isPaused && (
        <Action
          label="Pause"
          title={`Pause ${stack}`}
          operation="pauseStack"
          {...actionProps('pauseStack', 'no commit is deployed until you resume it')}
        />
      )}
      <Action
        label="Webhook"
        title={`Show the webhook of ${stack}`}
        operation="stackWebhook"
        input={{ stack, rotate }}
        stack={stack}
        command={commandLine('stackWebhook', { stack, rotate })}
        onOpen={() => setRotate(false)}
        showResult={({ url, secret, is_dashboard_host: isPublic }) => (
          <>
            <CopyField label="URL" text={url} />
            <CopyField label="Secret" text={secret} />
            {!isPublic && (
              <Notice tone="warn" title="The git server must reach this address, and trust the cluster's CA" />
            )}
          </>
        )}
      >
        <p className="muted">
          With a webhook of GitHub, GitLab or Gitea, a push is deployed at once instead of within a minute.
        </p>
        <CheckField label="Replace its secret" checked={rotate} onChange={setRotate} />
      </Action>
      {useMay('connectStack', stack) && (
        <Link className="button" href={`/deploy?from=repository&stack=${stack}`}>
          Change
        </Link>
      )}
      <Action
        label="Disconnect"
        look="danger"
        title={`Disconnect ${stack}`}
        operation="disconnectStack"
        {...actionProps('disconnectStack', 'its token or deploy key is deleted; its services stay')}
      />
    </div>
  );
}

const sides = [
  { value: '', label: 'Stop, and name the lines' },
  { value: 'own', label: 'Keep my lines' },
  { value: 'template', label: "Take the template's lines" },
];

/** Shows the template from which a stack was installed, and the action that updates it. */
function Template({
  stack,
  template: { catalog, name, commit, hosts },
}: {
  stack: string;
  template: Sources['template'];
}) {
  const newest = useRecords('catalog', catalog).data?.find((candidate) => candidate.name === catalog)?.commit;
  const main = hosts.find(({ service }) => service === undefined);
  const { values, bind, reset } = useFields({ host: main?.host ?? '', prefer: '' });
  const [prune, setPrune] = useState(false);
  const [seed, setSeed] = useState('');
  const host = hostOf(values.host);
  const prefer = (values.prefer || undefined) as 'own' | 'template' | undefined;
  const all = [...(host ? [{ host }] : []), ...hosts.filter((host) => host !== main)];
  const hostArguments = all.map((domain) =>
    'service' in domain ? `${domain.host}=${[domain.service, domain.port].filter(Boolean).join(':')}` : domain.host,
  );
  const update = (
    <Action
      label="Update"
      title={`Update ${stack} from its template`}
      operation="deployApp"
      input={{ stack, hosts: all, prefer, prune, seed }}
      stack={stack}
      command={commandLine('deployApp', { stack, hosts: hostArguments, prefer, prune })}
      onOpen={() => {
        reset();
        setSeed(newSeed());
      }}
    >
      <div className="fields">
        <TextField label="Host name" {...bind('host')} />
        <SelectField label="If your edits conflict" options={sides} {...bind('prefer')} />
      </div>
      <CheckField label="Delete services that the template no longer has" checked={prune} onChange={setPrune} />
    </Action>
  );
  return (
    <Section title="Source" actions={update}>
      <div className="card padded wide">
        <Facts
          facts={{
            Template: (
              <Link
                href={`/deploy?from=catalog&app=${catalog}/${encodeURIComponent(name)}`}
              >{`${catalog}/${name}`}</Link>
            ),
            Catalog:
              newest &&
              (newest === commit ? 'Unchanged' : <Status tone="busy">Has changed since the last update</Status>),
          }}
        />
      </div>
    </Section>
  );
}
