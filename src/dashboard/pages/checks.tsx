// The checks of `doctor` that a controller can run.
import { useParams } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import { Loaded, Page, Tabs } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Output, Paragraph, Status, wordsOf } from '#dashboard/ui/text.tsx';

const topics = [
  ['store', 'Store'],
  ['cert', 'Certificates'],
  ['availability', 'Availability'],
  ['network', 'Network'],
  ['os', 'Systems'],
] as const;

const tones = { fail: 'bad', warn: 'warn', pass: 'good' } as const;
const order = Object.keys(tones);

const maxLength = 400;

/** Shows the text of a finding. A long one is folded, as a finding can name every service. */
function Message({ text }: { text: string }) {
  if (text.length <= maxLength) return <Paragraph text={text} />;
  return (
    <>
      <Paragraph text={`${text.slice(0, maxLength)}…`} />
      <details>
        <summary>Show all</summary>
        <Output label="The whole finding" text={text} />
      </details>
    </>
  );
}

/** Shows the doctor's findings on one topic, with a tab for each topic. */
export default function Checks() {
  const { tab } = useParams();
  const [topic] = topics.find(([id]) => id === tab) ?? topics[0];
  // Some checks ask every node, so only the user repeats them.
  const findings = useOperation('diagnoseCluster', { topics: [topic] }, { watch: [], everyMs: Infinity });
  const again = (
    <button type="button" disabled={findings.isFetching} onClick={() => void findings.refetch()}>
      {findings.isFetching ? 'Checking…' : 'Check again'}
    </button>
  );
  return (
    <Page
      title="Checks"
      parents={[{ label: 'Overview', href: '/' }]}
      summary="What is wrong, or soon will be"
      actions={again}
    >
      <Tabs tabs={topics.map(([id, label]) => ({ label, href: `/checks/${id}`, isCurrent: id === topic }))} />
      <Loaded query={findings}>
        {(found) => (
          <Table
            label="checks"
            rows={found.toSorted((a, b) => order.indexOf(a.result) - order.indexOf(b.result))}
            keyOf={({ check, message }) => `${check} ${message}`}
            textOf={({ check, message }) => `${check} ${message}`}
            columns={[
              { title: 'Result', cell: ({ result }) => <Status tone={tones[result]}>{wordsOf(result)}</Status> },
              { title: 'Check', kind: 'detail', cell: ({ check }) => wordsOf(check) },
              {
                title: 'Finding',
                cell: ({ advice, advice_actions: actions, message }) => (
                  <>
                    <Message text={message} />
                    {advice && <Paragraph className="muted" text={advice} actions={actions} />}
                  </>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}
