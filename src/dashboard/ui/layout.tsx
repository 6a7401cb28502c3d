// The parts that every page is made of, and its empty, loading and error states.
import type { UseQueryResult } from '@tanstack/react-query';
import { type ReactNode, useId } from 'react';
import { Link, useLocation } from 'wouter';
import { RequestError, statusOf } from '#dashboard/api/client.ts';
import { Paragraph, Sentence, type Tone } from './text.tsx';

interface PageProps {
  title: string;
  /** The pages above this one. */
  parents?: readonly { label: string; href: string }[];
  /** Before the title. */
  logo?: ReactNode;
  /** Beside the title. */
  status?: ReactNode;
  /** One line below the title. */
  summary?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}

export function Page({ title, parents = [], logo, status, summary, actions, children }: PageProps) {
  return (
    <>
      <title>{`${title} · PhotonCloud`}</title>
      <header className="page-head">
        <div>
          {parents.length > 0 && (
            <nav className="parents" aria-label="Parent pages">
              {parents.map(({ href, label }) => (
                <Link key={href} href={href}>
                  {label}
                </Link>
              ))}
            </nav>
          )}
          <div className="row">
            {logo}
            <h1>{title}</h1>
            {status}
          </div>
          {summary && <p className="muted">{summary}</p>}
        </div>
        <div className="row">{actions}</div>
      </header>
      {children}
    </>
  );
}

export function Section({
  title,
  note,
  actions,
  children,
}: {
  title: string;
  note?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}) {
  const id = useId();
  return (
    <section aria-labelledby={id}>
      <div className="section-head">
        <h2 id={id}>{title}</h2>
        <span className="muted grow">{note}</span>
        {actions}
      </div>
      {children}
    </section>
  );
}

/** Shows tabs, of which each is a link to its own address. */
export function Tabs({ tabs }: { tabs: readonly { label: string; href: string; isCurrent?: boolean }[] }) {
  const [location] = useLocation();
  return (
    <nav className="tabs" aria-label="Views">
      {tabs.map(({ href, label, isCurrent = location === href }) => (
        <Link key={href} href={href} aria-current={isCurrent ? 'page' : undefined}>
          {label}
        </Link>
      ))}
    </nav>
  );
}

/** Names with their values. Leaves out those without one. */
export function Facts({ facts }: { facts: Record<string, ReactNode> }) {
  const known = Object.entries(facts).filter(([, value]) => value !== undefined && value !== false && value !== '');
  return (
    <dl className="facts">
      {known.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Notice({ tone, title, children }: { tone: Tone; title: ReactNode; children?: ReactNode }) {
  return (
    <div className={`notice ${tone}`} role={tone === 'bad' ? 'alert' : undefined}>
      <strong>{title}</strong>
      {children}
    </div>
  );
}

/** Shows that a list is empty. `children` say how to get the first entry. */
export function Empty({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <div className="empty">
      <strong>{title}</strong>
      {children}
    </div>
  );
}

export function Loading() {
  return (
    <div className="loading" role="status" aria-label="Loading">
      <i />
      <i />
      <i />
    </div>
  );
}

/** Shows what failed, why, and what to do. */
export function Failure({ error }: { error: Error }) {
  const { advice, advice_actions: actions, expected, path } = error instanceof RequestError ? error.problem : {};
  return (
    <Notice tone={statusOf(error) === 403 ? 'idle' : 'bad'} title={<Sentence text={error.message} />}>
      {path && !error.message.includes(path) && (
        <p>
          In <code>{path}</code>
        </p>
      )}
      {expected && <p>Expected: {expected}</p>}
      {advice && <Paragraph text={advice} actions={actions} />}
    </Notice>
  );
}

/**
 * Shows the result of a query, or that it is loading or has failed. After a server error or without a connection
 * (status 0), the last result stays, so that a dialog in it stays open. A lost connection gets no error here, as the
 * page's frame has a warning.
 */
export function Loaded<T>({
  query: { data, error },
  children,
}: {
  query: UseQueryResult<T>;
  children: (data: T) => ReactNode;
}) {
  if (data === undefined) return error ? <Failure error={error} /> : <Loading />;
  const status = statusOf(error) ?? 0;
  return (
    <>
      {error && statusOf(error) !== 0 && <Failure error={error} />}
      {(status === 0 || status >= 500) && children(data)}
    </>
  );
}
