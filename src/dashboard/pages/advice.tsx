// Carries out an action of advice, if no other page offers it.
import { useState } from 'react';
import { Link, Redirect, useLocation, useSearchParams } from 'wouter';
import { parse as parseYaml, stringify } from 'yaml';
import { linesOf } from '#model/core/in-words.ts';
import { withoutPasswords } from '#model/secrets/passwords.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { addressOf, type Lookup, type Offer, offerFor, type Remedy, withValue } from '#dashboard/ui/advice.ts';
import type { Difference } from '#dashboard/ui/changes.tsx';
import { SecretField, TextArea, TextField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Notice, Page } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { count, Output, Paragraph, printable, wordsOf } from '#dashboard/ui/text.tsx';

/**
 * Shows the page for a command that a problem advises, which the URL's query names. It asks for each placeholder, such
 * as NODE, and then offers the action. If another page has the action, it redirects there.
 */
export function Advice() {
  const [search] = useSearchParams();
  const [, navigate] = useLocation();
  const { document: input } = parse(search.get('input') ?? '{}');
  const offer = offerFor({ name: search.get('action') ?? '', input: { ...(input as object) } });
  if (offer?.type === 'page') return <Redirect replace href={offer.href} />;

  const missing = offer?.placeholders[0];
  const fillIn = (form: FormData): void => {
    if (offer && missing) navigate(addressOf(withValue(offer.action, missing, form.get('value') as string)));
  };
  return (
    <Page
      title={printable(offer?.label.replace(/^./, (first) => first.toUpperCase()) ?? 'Advice')}
      parents={[{ label: 'Overview', href: '/' }]}
    >
      {!offer && <Empty title="The dashboard has no action for this address" />}
      {missing && (
        <form key={missing} className="card padded column" action={fillIn}>
          <TextField label={wordsOf(missing.toLowerCase())} name="value" required pattern="[\w\/][\w.\/\-]*" />
          <div className="row">
            <button type="submit">Continue</button>
          </div>
        </form>
      )}
      {offer && !missing && <Content key={offer.action.command} offer={offer} />}
    </Page>
  );
}

function Content({ offer }: { offer: Offer }) {
  if (offer.type === 'run') return <Run {...offer} />;
  if (offer.type === 'show') return <Show {...offer} />;
  return offer.type === 'unseal' ? <Unseal command={offer.action.command} /> : <Edit {...offer} />;
}

/** Formats the result of an operation as lines. A certificate stays as it is. */
function textOf(result: unknown): string {
  const { records, root_pem: pem } = (result ?? {}) as Partial<ResultOf<'getRecords'> & ResultOf<'readInternalRoot'>>;
  if (pem !== undefined) return pem;
  const parts = records?.map(({ record }) => record) ?? [result].flat();
  return parts.map((part) => linesOf(withoutPasswords(part)).join('\n')).join('\n\n') || 'None';
}

function Show({ columns, input, operation }: Lookup) {
  const table = (rows: Record<string, string | undefined>[]) => (
    <Table
      label="results"
      rows={rows}
      keyOf={(row) => JSON.stringify(row)}
      textOf={(row) => columns.map((name) => row[name]).join(' ')}
      columns={columns.map((name) => ({
        title: wordsOf(name),
        cell: (row: (typeof rows)[number]) => printable(row[name] ?? ''),
      }))}
    />
  );
  return (
    <Loaded query={useOperation(operation, input)}>
      {(result: unknown) =>
        Array.isArray(result) && columns.length > 0 ? table(result) : <Output label="Result" text={textOf(result)} />
      }
    </Loaded>
  );
}

/** Shows the dialog in which an operator enters a share of the master key. */
function Unseal({ command }: { command: string }) {
  const [share, setShare] = useState('');
  return (
    <div className="card padded column">
      <p>
        The controllers keep each share of the master key until they have enough. Other operators can enter theirs on
        this page too.
      </p>
      <div className="row">
        <Action
          label="Enter a share"
          look="primary"
          title="Unseal the cluster"
          operation="unsealKey"
          input={{ shares: [share.trim()] }}
          command={command}
          onClose={() => setShare('')}
          showResult={({ shares_needed: needed, warnings }) => (
            <Notice
              tone={needed === 0 ? 'good' : 'warn'}
              title={
                needed === 0
                  ? 'The cluster is unsealed'
                  : `The cluster is still sealed: it needs ${count(needed, 'more share')}`
              }
            >
              {warnings.map((text) => (
                <Paragraph key={text} text={text} />
              ))}
            </Notice>
          )}
        >
          <SecretField label="Share" required value={share} onChange={({ target }) => setShare(target.value)} />
        </Action>
      </div>
    </div>
  );
}

/** Shows an advised operation with its button, and warns if no current problem advises it. */
function Run({ action, input, label, note, operation }: Offer & Remedy) {
  const { command } = action;
  const [subject = 'cluster'] = Object.values(action.input).filter((value) => typeof value !== 'boolean');
  const [done, setDone] = useState<{ note: string | undefined }>();
  const { stack } = input as { stack?: string };
  const { data: allowed } = useOperation('canI', { operation, stack }, { watch: [] });
  // Any web page or e-mail can have a link to this address.
  const problems = useOperation('listProblems', {});
  const cause = problems.data?.find(({ advice_actions: actions = [] }) =>
    actions.some((advised) => advised.command === command),
  );
  if (done) return <Done {...done} />;
  return (
    <div className="card padded column">
      {cause && <Paragraph text={`${cause.subject}: ${cause.message}`} />}
      {!cause && problems.isSuccess && (
        <Notice tone="warn" title="No present problem has exactly this advice">
          <p>Continue only if you trust the place that the link came from.</p>
        </Notice>
      )}
      <Paragraph text={`${note}.`} />
      {allowed?.allowed === false && (
        <p className="muted">Your roles do not allow this. Send the address of this page to an operator.</p>
      )}
      <div className="row">
        <Action
          label={wordsOf(label.split(' ')[0] ?? '')}
          look={cause ? 'primary' : 'danger'}
          title={`Confirm: ${label}`}
          operation={operation}
          input={input}
          stack={stack}
          changes={[
            {
              subject: String(subject),
              action: operation.startsWith('delete') ? 'delete' : 'update',
              notes: [note],
            },
          ]}
          command={command}
          onDone={(result) => setDone({ note: caveatOf(result) })}
        />
      </div>
    </div>
  );
}

/** Returns what the user must know about the result of an operation: that it has not finished, or its warnings. */
function caveatOf(result: unknown): string | undefined {
  const {
    outcome = 'done',
    pending,
    warnings,
  } = (result ?? {}) as Partial<ResultOf<'restoreRevision'> & ResultOf<'bindVolume'>>;
  if (outcome === 'done') return warnings?.join('; ') || undefined;
  return `It has not finished (${wordsOf(outcome).toLowerCase()}). ${pending?.about ?? ''}`;
}

function Done({ note }: { note?: string | undefined }) {
  return (
    <Notice tone={note ? 'warn' : 'good'} title="The cluster has accepted it">
      {note && <Paragraph text={note} />}
      <Link href="/">See the problems that remain</Link>
    </Notice>
  );
}

function Edit({ action: { command, input } }: Offer) {
  const { force = false, id, kind } = input as { kind: string; id?: string; force?: boolean };
  const target = { kind, id, force };
  const record = useOperation('readForEdit', target, { watch: [] });
  return (
    <Loaded query={record}>
      {(loaded) => record.isFetchedAfterMount && <Editor read={loaded} target={target} command={command} />}
    </Loaded>
  );
}

/** Compares two JSON values recursively, and returns each differing value with its path, such as `$.run.image`. */
function differencesOf(before: unknown, after: unknown, path = '$'): Difference[] {
  if (JSON.stringify(before) === JSON.stringify(after)) return [];
  if (![before, after].every((value) => typeof value === 'object' && value !== null)) return [{ path, before, after }];
  const [previous, next] = [before, after] as [Record<string, unknown>, Record<string, unknown>];
  return Object.keys({ ...previous, ...next }).flatMap((name) =>
    differencesOf(previous[name], next[name], `${path}.${name}`),
  );
}

function parse(text: string): { document?: unknown; problem?: string } {
  try {
    return { document: parseYaml(text) };
  } catch (thrown) {
    return { problem: `This is not valid YAML: ${(thrown as Error).message}` };
  }
}

/** Shows an editor for the YAML of a record, with the differences that saving would make. */
function Editor(props: {
  read: ResultOf<'readForEdit'>;
  target: { kind: string; id: string | undefined; force: boolean };
  command: string;
}) {
  // The controller merges the edit with later changes, so its base must stay.
  const [{ base, document, id, kind, text: unparsed }] = useState(props.read);
  const [text, setText] = useState(unparsed ?? stringify(document, { lineWidth: 0 }));
  const [done, setDone] = useState<ResultOf<'writeEdit'>>();
  const stack = kind === 'service' ? (base as { stack?: string } | undefined)?.stack : undefined;
  const mayDeploy = useMay('editStack', stack);
  const { document: edited, problem } = parse(text);
  const differences = problem ? [] : differencesOf(document, edited);
  if (done) return <Done note={done.note} />;
  return (
    <div className="card padded column">
      {stack !== undefined && (
        <Notice tone="warn" title={`The next deployment of the files of ${stack} replaces this record`}>
          {mayDeploy && <Link href={`/stacks/${stack}/edit`}>Edit the compose file instead</Link>}
        </Notice>
      )}
      <TextArea label="Record" hint={problem} rows={24} value={text} onChange={({ target }) => setText(target.value)} />
      <div className="row">
        <Action
          label="Save"
          look="primary"
          title={`Save the ${kind} ${id}`}
          operation="writeEdit"
          input={{ ...props.target, base: base && { ...base }, source: { file: 'record.yaml', text } }}
          stack={stack}
          changes={[{ subject: `${kind} ${id}`, action: differences.length > 0 ? 'update' : 'unchanged', differences }]}
          command={props.command}
          isIncomplete={differences.length === 0}
          onDone={setDone}
        >
          {problem && <Notice tone="bad" title={problem} />}
        </Action>
      </div>
    </div>
  );
}
