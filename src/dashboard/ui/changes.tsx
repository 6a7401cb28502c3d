// Shows what an action would change, and the host access that it asks for.
import type { ResultOf } from '#dashboard/api/types.ts';
import type { WithActions } from '#model/core/advice.ts';
import { linesOf } from '#model/core/in-words.ts';
import { type Row, rowsOf } from './differences.ts';
import { Notice } from './layout.tsx';
import { count, Output, Paragraph, printable, Sentence, Status, type Tone } from './text.tsx';

export type Preview = ResultOf<'diffDocuments'> & { warnings?: string[] } & WithActions;
export type AccessRequest = Preview['host_access'][number];
export type Difference = Preview['changes'][number]['differences'][number];

/** What happens to one thing, such as `service/web`. */
export interface Change {
  subject: string;
  action: 'create' | 'update' | 'delete' | 'unchanged';
  /** In sentences, above the differences. */
  summary?: readonly string[];
  differences?: readonly Difference[];
  /** Differences that are worded already. */
  rows?: readonly Row[];
  notes?: readonly string[] | undefined;
  /** Those that the notes name. */
  actions?: WithActions['advice_actions'];
}

/** Returns the change that gives a subject the fields of `after`. Without `before`, it is new. */
export function changeOf(subject: string, before: object | undefined, after: Record<string, unknown>): Change {
  const differences = Object.entries(after)
    .map(([path, value]) => ({
      path,
      before: (before as Record<string, unknown> | undefined)?.[path],
      after: value === '' ? undefined : value,
    }))
    .filter((difference) => JSON.stringify(difference.before) !== JSON.stringify(difference.after));
  return { subject, action: before ? 'update' : 'create', differences };
}

const tones: Record<Change['action'], Tone> = { create: 'good', update: 'busy', delete: 'bad', unchanged: 'idle' };

export function Differences({ differences }: { differences: readonly Difference[] }) {
  return <Rows rows={rowsOf(differences)} />;
}

function Rows({ rows }: { rows: readonly Row[] }) {
  return (
    <dl className="differences">
      {rows.map(({ label, before, after, words }, at) => (
        <div key={at}>
          <dt>{printable(label)}</dt>
          <dd>
            {before !== undefined && <del>{printable(before)}</del>}
            {after !== undefined && <ins>{printable(after)}</ins>}
            {words !== undefined && <span className="muted">{words}</span>}
          </dd>
        </div>
      ))}
    </dl>
  );
}

export function Changes({
  changes,
  empty = 'Nothing changes.',
}: {
  changes: readonly Change[];
  empty?: string | undefined;
}) {
  const shown = changes.filter(({ action, notes = [] }) => action !== 'unchanged' || notes.length > 0);
  if (shown.length === 0) return <p className="card padded muted">{empty}</p>;
  return (
    <ul className="card list">
      {shown.map(
        ({ subject, action, summary = [], differences = [], rows = rowsOf(differences), notes = [], actions }) => (
          <li key={subject}>
            <div className="row">
              <strong className="grow">{subject}</strong>
              <Status tone={tones[action]}>{action}</Status>
            </div>
            {summary.map((text) => (
              <Paragraph key={text} text={text} />
            ))}
            {rows.length > 0 && <Rows rows={rows} />}
            {notes.map((note) => (
              <p key={note} className="muted">
                <Sentence text={note} actions={actions} />
              </p>
            ))}
          </li>
        ),
      )}
    </ul>
  );
}

/** Splits the changes of a dry run into those for a user, and the records and fields that only follow from them. */
export function splitChanges(changes: Preview['changes']): { own: Change[]; internal: Change[] } {
  const own: Change[] = [];
  const internal: Change[] = [];
  for (const change of changes) {
    const {
      action,
      advice_actions: actions,
      differences,
      id,
      internal_paths: paths = [],
      kind,
      notes = [],
      summary = [],
      title,
    } = change;
    const subject = `${kind}/${id}`;
    if (title !== undefined && action === 'create') own.unshift({ subject: title, action });
    // A grant is shown as its request for host access.
    if ((change.is_internal || kind === 'grant') && notes.length === 0) {
      internal.push({ subject, action, differences });
      continue;
    }
    if (change.compose) {
      const rows = change.compose.differences.map(({ key, ...values }) => ({ label: key, ...values }));
      own.push({ subject: change.compose.service, action, summary, notes, actions, rows });
      continue;
    }
    own.push({
      subject,
      action,
      summary,
      notes,
      actions,
      differences: differences.filter(({ path }) => !paths.includes(path)),
    });
    if (paths.length > 0)
      internal.push({ subject, action, differences: differences.filter(({ path }) => paths.includes(path)) });
  }
  return { own, internal: internal.filter(({ action }) => action !== 'unchanged') };
}

/** Formats a step of the controller, without the hashes that name revisions. */
function stepText({ key, reason }: Preview['actions'][number]): string {
  return `${key.split('/').slice(-3).join('/')}: ${reason}`.replaceAll(/\b[0-9a-f]{16,64}\b/g, '…');
}

/** Shows the result of a dry run, without its host access. */
export function Planned({ preview, empty }: { preview: Preview; empty?: string | undefined }) {
  const { changes, actions, blocked, warnings = [] } = preview;
  const { own, internal } = splitChanges(changes);
  const isOnlyInternal = internal.length > 0 && own.every(({ action }) => action === 'unchanged');
  return (
    <>
      <Changes changes={isOnlyInternal ? [...own, ...internal] : own} empty={empty} />
      {[...warnings, ...new Set(blocked.map(({ message }) => message))].map((text) => (
        <Notice key={text} tone="warn" title={<Sentence text={text} actions={preview.advice_actions} />} />
      ))}
      {internal.length > 0 && !isOnlyInternal && (
        <details>
          <summary>Internal changes of {count(internal.length, 'record')}</summary>
          <Changes changes={internal} />
        </details>
      )}
      {actions.length > 0 && (
        <details>
          <summary>The controller then takes {count(actions.length, 'step')}</summary>
          <Output label="Steps" text={actions.map(stepText).join('\n')} />
        </details>
      )}
    </>
  );
}

/**
 * Returns all that a grant would cover, with its passwords: one of them could be a command. It leaves out only the
 * versions of secrets, which the id of the request binds, and the digests, which `ExactImage` has.
 */
function executedLines({ executes: { run, ...others }, placement }: AccessRequest): string[] {
  const nameOf = (image: string | undefined) =>
    image?.replace(/^sha256:[0-9a-f]{64}$/, 'a built image').replace(/@sha256:[0-9a-f]{64}$/, ' (one fixed build)');
  const secrets = run?.secrets?.map(({ variables, version: _version, ...use }) => ({
    ...use,
    variables: variables && Object.keys(variables),
  }));
  const images = { image: nameOf(run?.image), pinned_image: nameOf(run?.pinned_image) };
  return linesOf({ ...run, ...images, secrets }).concat(linesOf({ ...others, placement }));
}

/**
 * Offers the whole digest of the image that a grant would hold for. With one, a tag proves nothing, and a part of it
 * could be forged. So an operator needs all of it for a comparison, and only then.
 */
function ExactImage({ executes: { run }, service }: AccessRequest) {
  const references = [run?.image, run?.pinned_image].filter((image) => image?.includes('sha256:'));
  if (references.length === 0) return null;
  return (
    <details>
      <summary>The exact image, to compare with its publisher's</summary>
      <Output label={`Image of ${service}`} text={[...new Set(references)].join('\n')} />
    </details>
  );
}

/** Shows which access to machines a service asks for, and what it would execute with it. */
export function HostAccess({
  request,
  variables = [],
}: {
  request: AccessRequest;
  variables?: readonly string[] | undefined;
}) {
  const { service, access, descriptions, granted, secrets = [] } = request;
  return (
    <Notice tone="warn" title={`${service} asks for access to the machines that run it`}>
      <ul>
        {access.map((access, at) => (
          <li key={access} className="long">
            {printable(descriptions[at] ?? access)} {granted.includes(access) && '(granted before)'}
          </li>
        ))}
      </ul>
      {request.later_revisions && <p>The grant holds for every image and command that a deployer chooses later.</p>}
      {request.is_stored && (
        <p>What it executes comes from the store, and another user may have written it. Check it first.</p>
      )}
      {secrets.map(({ name, version, created_by: author = 'an unknown user' }) => (
        <p key={`${name} ${version}`}>
          It gets the secret <code>{name}</code>, which {author} has set.
        </p>
      ))}
      {variables.length > 0 && <Output label={`Environment variables of ${service}`} text={variables.join('\n')} />}
      <details open={request.is_stored}>
        <summary>What it executes, and where</summary>
        <Output label={`What ${service} executes`} text={executedLines(request).join('\n')} />
      </details>
      <ExactImage {...request} />
    </Notice>
  );
}
