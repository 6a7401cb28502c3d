// The newest records of the audit log. The filter is a part of the address.
import { useState } from 'react';
import { useSearchParams } from 'wouter';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf } from '#dashboard/api/types.ts';
import { Differences } from '#dashboard/ui/changes.tsx';
import { TextField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Notice, Page } from '#dashboard/ui/layout.tsx';
import { count, printable, QuietButton, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { Subject } from './subjects.tsx';

type Entry = RecordOf<'audit-record'>;

const examples = { actor: 'anna@laptop', subject: 'service/web', action: 'certificate_issued', since: '24h' };
const step = 50;

const shortName = (name: string): string => name.replace(/^spiffe:\/\/[^/]+\/[^/]+\//, '');

/** Shows the audit log, with its filters and the verification of its signatures. */
export function Audit() {
  const [search, setSearch] = useSearchParams();
  const [limit, setLimit] = useState(step);
  const [isVerified, setVerified] = useState(false);
  const filter = Object.fromEntries(
    [...search].filter(([name, value]) => Object.hasOwn(examples, name) && value !== ''),
  );
  const records = useOperation(
    'listAudit',
    { ...filter, limit },
    { watch: ['audit-record'], everyMs: 10_000, keepsPrevious: true },
  );
  const verify = useMay('verifyAudit') && !isVerified && (
    <button type="button" onClick={() => setVerified(true)}>
      Verify the signatures
    </button>
  );
  return (
    <Page title="Audit" summary="What users and programs have changed, and what was refused" actions={verify}>
      {isVerified && <Verification />}
      <form
        key={search.toString()}
        role="search"
        className="fields filter"
        onSubmit={(event) => {
          event.preventDefault();
          const fields = [...new FormData(event.currentTarget)] as [string, string][];
          setSearch(fields.filter(([, value]) => value !== ''));
        }}
      >
        {Object.entries(examples).map(([name, example]) => (
          <TextField key={name} label={wordsOf(name)} name={name} placeholder={example} defaultValue={filter[name]} />
        ))}
        <button type="submit">Filter</button>
      </form>
      <Loaded query={records}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="No records match">A filter must be a whole name, or its parts between slashes.</Empty>
          ) : (
            <ol className="card list" aria-label="Audit records">
              {found.toReversed().map((entry) =>
                entry['invalid'] ? (
                  <li key={String(entry['key'])}>
                    <Status tone="bad">Invalid record</Status>
                    <code>{printable(String(entry['key']))}</code>
                  </li>
                ) : (
                  <Act key={`${String(entry['writer'])} ${String(entry['seq'])}`} entry={entry as unknown as Entry} />
                ),
              )}
              {found.length >= limit && (
                <li>
                  <QuietButton onClick={() => setLimit(limit + 2 * step)}>Show older records</QuietButton>
                </li>
              )}
            </ol>
          )
        }
      </Loaded>
    </Page>
  );
}

/** Parses a value of the audit log. One that was cut off stays a text. */
function valueOf(json: string | undefined): unknown {
  try {
    return json && JSON.parse(json);
  } catch {
    return json;
  }
}

/** Shows one entry of the audit log. */
function Act({
  entry: { at, actor, action, subject, result, reason, changes = [], more_changes: more = 0, count: times = 1 },
}: {
  entry: Entry;
}) {
  return (
    <li className="event">
      <div>
        <div className="row">
          {wordsOf(action).replace(/\b(api|ca|oidc)\b/i, (word) => word.toUpperCase())}
          <Subject subject={printable(shortName(subject))} />
          {result === 'refused' && <Status tone="warn">Refused</Status>}
        </div>
        <p className="muted">
          {printable([shortName(actor), reason, times > 1 && count(times, 'time')].filter(Boolean).join(' · '))}
        </p>
        {changes.length > 0 && (
          <details>
            <summary>{count(changes.length + more, 'field')}</summary>
            <Differences
              differences={changes.map(({ after, before, path }) => ({
                path,
                before: valueOf(before),
                after: valueOf(after),
              }))}
            />
            {more > 0 && <small className="muted">The audit log does not list the other {more}.</small>}
          </details>
        )}
      </div>
      <small className="muted">
        <Time at={at} />
      </small>
    </li>
  );
}

/** Verifies the audit log, and shows whether it is intact. */
function Verification() {
  const verification = useOperation('verifyAudit', {}, { watch: [], everyMs: 600_000 });
  return (
    <Loaded query={verification}>
      {({ intact, chains, records, findings }) => (
        <Notice
          tone={intact ? 'good' : 'bad'}
          title={intact ? 'The audit log is intact' : 'The audit log is not intact'}
        >
          <p>
            Checked {count(records, 'record')} of {count(chains, 'writer')}.
          </p>
          {findings.map(({ name, writer, first, message }) => (
            <p key={`${writer} ${first} ${message}`}>
              {printable(name || writer)}
              {first !== undefined && `, record ${first}`}: {message}
            </p>
          ))}
        </Notice>
      )}
    </Loaded>
  );
}
