// The previews of a stack's pull requests, and their settings.
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Paragraph, wordsOf } from '#dashboard/ui/text.tsx';

type GitSource = NonNullable<NonNullable<RecordOf<'stack'>['source']>['git']>;

interface PreviewsProps {
  stack: string;
  settings: GitSource['previews'];
}

/** Shows the previews of a stack. A user with roles only for stacks sees none of them. */
export function Previews({ settings, stack }: PreviewsProps) {
  if (!useMay('listPreviews')) return null;
  return (
    <Section title="Previews" actions={<PreviewActions stack={stack} settings={settings} />}>
      <div className="card padded column wide">
        {settings ? <PreviewList stack={stack} /> : <p className="muted">Pull requests get no previews</p>}
      </div>
    </Section>
  );
}

function PreviewList({ stack }: { stack: string }) {
  return (
    <Loaded query={useOperation('listPreviews', { stack }, { watch: ['stack', 'stack-status'] })}>
      {({ notes, previews }) => (
        <>
          {previews.map(({ pull_request: number, stack: name, state, url }) => (
            <div key={name} className="row">
              <Link href={`/stacks/${name}`}>Pull request #{number}</Link>
              <a className="grow" href={url} target="_blank" rel="noreferrer">
                {url}
              </a>
              {wordsOf(state)}
            </div>
          ))}
          {notes.map((note) => (
            <Paragraph key={note} className="muted" text={note} />
          ))}
        </>
      )}
    </Loaded>
  );
}

function PreviewActions({ settings, stack }: PreviewsProps) {
  const stored = { limit: String(settings?.limit ?? ''), dataFrom: settings?.data_from ?? '' };
  const { values, bind, reset } = useFields(stored);
  const dataFrom = values.dataFrom.trim() || undefined;
  const limit = values.limit === '' ? undefined : Number(values.limit);
  const on = { stack, state: 'on', limit, dataFrom } as const;
  const off = { stack, state: 'off' } as const;
  const changesOf = (note: string) => [{ subject: `stack/${stack}`, action: 'update', notes: [note] }] as const;
  const data = dataFrom === undefined ? 'no data or secrets' : `a copy of the data and secrets of ${dataFrom}`;
  return (
    <div className="row">
      <Action
        label={settings ? 'Change previews' : 'Turn on previews'}
        title={`Give each pull request of ${stack} a preview`}
        operation="setPreviews"
        input={on}
        changes={changesOf(`each preview starts with ${data}`)}
        command={commandLine('setPreviews', on)}
        onOpen={reset}
      >
        <div className="fields">
          <TextField label="Limit" type="number" min={1} placeholder="3" {...bind('limit')} />
          <TextField label="Copy the data of the stack" hint="A change recreates the previews" {...bind('dataFrom')} />
        </div>
      </Action>
      {settings && (
        <Action
          label="Turn off previews"
          look="danger"
          title={`Delete the previews of ${stack}`}
          operation="setPreviews"
          input={off}
          changes={changesOf('its previews are deleted with their data')}
          command={commandLine('setPreviews', off)}
        />
      )}
    </div>
  );
}
