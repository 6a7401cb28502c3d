// Does what the command in a piece of advice does, if no other page offers that.
import { useState } from 'react';
import { Link, Redirect, useSearchParams } from 'wouter';
import { useMay } from '#dashboard/api/person.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { findAdvice, isPlaceholder, type Remedy } from '#dashboard/ui/advice.ts';
import type { Difference } from '#dashboard/ui/changes.tsx';
import { TextArea, TextField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Notice, Page } from '#dashboard/ui/layout.tsx';
import { Paragraph, wordsOf } from '#dashboard/ui/text.tsx';

type Found = NonNullable<ReturnType<typeof findAdvice>>;

export function Advice() {
  const [search, setSearch] = useSearchParams();
  const found = findAdvice(search.get('command') ?? '');
  if (found && !found.href.startsWith('/advice')) return <Redirect replace href={found.href} />;
  const missing = found?.names.find(isPlaceholder);
  const fillIn = (form: FormData): void => {
    const words = found?.command.split(' ').map((word) => (word === missing ? (form.get('value') as string) : word));
    setSearch({ command: words?.join(' ') ?? '' });
  };
  return (
    <Page title={found?.label.replace(/^./, (first) => first.toUpperCase()) ?? 'Advice'} parents={[{ label: 'Overview', href: '/' }]}>
      {!found && <Empty title="The dashboard has no action for this address" />}
      {missing && (
        <form key={missing} className="card padded column" action={fillIn}>
          <TextField label={wordsOf(missing.toLowerCase())} name="value" required pattern="[\w\/][\w.\/\-]*" />
          <div className="row">
            <button type="submit">Continue</button>
          </div>
        </form>
      )}
      {found &&
        !missing &&
        (found.remedy ? <Run key={found.command} {...found} remedy={found.remedy} /> : <Edit key={found.command} {...found} />)}
    </Page>
  );
}

function Run({ command, label, names, remedy: { input, note, operation } }: Found & { remedy: Remedy }) {
  const [isDone, setDone] = useState(false);
  const { data: allowed } = useOperation('canI', { operation }, { watch: [] });
  // A link can come from a text of a repository or an app.
  const problems = useOperation('listProblems', {});
  const cause = problems.data?.find(({ advice }) => `${advice} `.replaceAll(/[.,;] /g, ' ').includes(`${command} `));
  if (isDone) return <Done />;
  return (
    <div className="card padded column">
      {cause && <Paragraph text={`${cause.subject}: ${cause.message}`} />}
      {!cause && !problems.isPending && (
        <Notice tone="warn" title="No present problem has exactly this advice">
          <p>Check where the link came from: a repository or an app can put such advice into a message.</p>
        </Notice>
      )}
      <Paragraph text={`${note}.`} />
      {allowed?.allowed === false && <p className="muted">Your roles do not allow this. Send the address of this page to an operator.</p>}
      <div className="row">
        <Action
          label={wordsOf(label.split(' ')[0] ?? '')}
          look={cause ? 'primary' : 'danger'}
          title={`Confirm: ${label}`}
          operation={operation}
          input={input}
          changes={[{ subject: names[0] ?? 'cluster', action: operation.startsWith('delete') ? 'delete' : 'update', notes: [note] }]}
          command={command}
          onDone={() => setDone(true)}
        />
      </div>
    </div>
  );
}

function Done({ note }: { note?: string | undefined }) {
  return (
    <Notice tone={note ? 'warn' : 'good'} title="The cluster has accepted it">
      {note && <Paragraph text={note} />}
      <Link href="/">See the problems that remain</Link>
    </Notice>
  );
}

function Edit({ command, names: [kind = '', id] }: Found) {
  const target = { kind, id, force: command.endsWith(' --force') };
  const record = useOperation('readForEdit', target, { watch: [] });
  return <Loaded query={record}>{(read) => record.isFetchedAfterMount && <Editor read={read} target={target} command={command} />}</Loaded>;
}

function differencesOf(before: unknown, after: unknown, path = '$'): Difference[] {
  if (JSON.stringify(before) === JSON.stringify(after)) return [];
  if (![before, after].every((one) => typeof one === 'object' && one !== null)) return [{ path, before, after }];
  const [old, next] = [before, after] as [Record<string, unknown>, Record<string, unknown>];
  return Object.keys({ ...old, ...next }).flatMap((name) => differencesOf(old[name], next[name], `${path}.${name}`));
}

function parse(text: string): { document?: unknown; problem?: string } {
  try {
    return { document: JSON.parse(text) };
  } catch (thrown) {
    return { problem: `This is not valid JSON: ${(thrown as Error).message}` };
  }
}

function Editor(props: {
  read: ResultOf<'readForEdit'>;
  target: { kind: string; id: string | undefined; force: boolean };
  command: string;
}) {
  // The controller merges the edit with later changes, so its base must stay.
  const [{ base, document, id, kind, text: unparsed }] = useState(props.read);
  const [text, setText] = useState(unparsed ?? JSON.stringify(document, undefined, 2));
  const [done, setDone] = useState<ResultOf<'writeEdit'>>();
  const stack = kind === 'service' ? (base as { stack?: string } | undefined)?.stack : undefined;
  const mayDeploy = useMay('editStack', stack);
  const { document: edited, problem } = parse(text);
  const differences = problem ? [] : differencesOf(document, edited);
  if (done) return <Done note={done.note} />;
  return (
    <div className="card padded column">
      {stack !== undefined && (
        <Notice tone="warn" title={`The next deployment of the stack ${stack} replaces this record`}>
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
          input={{ ...props.target, base, source: { file: 'record.json', text } }}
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
