// What is left to do in a new cluster. The controller observes each step; a user can only hide the list.
import { useState } from 'react';
import { Link } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Section } from '#dashboard/ui/layout.tsx';
import { QuietButton, Status } from '#dashboard/ui/text.tsx';

type States = ResultOf<'showSetup'>;
type Steps = { [Id in keyof States]: { title: string; href: string; texts: Record<States[Id], string> } };

const steps: Steps = {
  domain: {
    title: 'Domain',
    href: '/settings/domains',
    texts: { missing: 'Give each new web app an address.', done: 'New web apps get an address.' },
  },
  backup_target: {
    title: 'Backup target',
    href: '/settings/backups',
    texts: {
      missing: 'Add S3 or SFTP, and data is backed up daily.',
      local: 'A directory is lost with its machine. Add S3 or SFTP.',
      done: 'Backups can leave the machine.',
    },
  },
  recovery_key: {
    title: 'Recovery key',
    href: '/settings/backups',
    texts: {
      missing: 'The cluster has none. A full restore needs it.',
      unchecked: 'Check that you have it. A full restore needs it.',
      done: 'An operator has checked it.',
    },
  },
  alerts: {
    title: 'Alerts',
    href: '/settings/alerts',
    texts: {
      missing: 'Get problems by e-mail, Slack or ntfy.',
      failing: 'No channel accepts them. Check its URL.',
      done: 'Problems are sent to a channel.',
    },
  },
  first_app: {
    title: 'First app',
    href: '/deploy',
    texts: { missing: 'From a repository, a file or a catalog.', done: 'The cluster has an app.' },
  },
};

const ids = Object.keys(steps) as (keyof States)[];
const watch = ['cluster', 'backup-target', 'controller', 'alert-channel', 'alert-state', 'service'] as const;
const hiddenKey = 'hides-setup';

/** Shows the steps until all are done. The user can collapse them in this browser. */
export function Setup() {
  const [isHidden, setHidden] = useState(localStorage.getItem(hiddenKey) !== null);
  const { data: states } = useOperation('showSetup', {}, { watch });
  const done = ids.filter((id) => states?.[id] === 'done');
  if (!states || done.length === ids.length) return null;

  const toggle = (): void => {
    if (isHidden) localStorage.removeItem(hiddenKey);
    else localStorage.setItem(hiddenKey, '1');
    setHidden(!isHidden);
  };
  return (
    <Section
      title="Set up the cluster"
      note={`${done.length} of ${ids.length} done`}
      actions={<QuietButton onClick={toggle}>{isHidden ? 'Show' : 'Hide'}</QuietButton>}
    >
      {!isHidden && (
        <ol className="steps">
          {ids.map((id) => {
            const { href, title } = steps[id];
            const texts: Record<string, string> = steps[id].texts;
            const isDone = done.includes(id);
            return (
              <li key={id}>
                <Link href={href} className="card padded field">
                  <Status tone={isDone ? 'good' : 'idle'}>
                    <strong>{title}</strong> <span className="unseen">{isDone ? 'is done' : 'is left to do'}</span>
                  </Status>
                  <small className="muted">{texts[states[id]]}</small>
                </Link>
              </li>
            );
          })}
        </ol>
      )}
    </Section>
  );
}
