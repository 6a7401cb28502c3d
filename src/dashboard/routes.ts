// The pages of the dashboard. Those with a `label` are in the navigation, in this order.
import { type ComponentType, lazy } from 'react';
import type { OperationName } from './api/types.ts';
import { Audit } from './pages/audit.tsx';
import { Deploy } from './pages/deploy/index.tsx';
import { EventsPage } from './pages/events.tsx';
import { Jobs } from './pages/jobs.tsx';
import { Nodes } from './pages/nodes.tsx';
import { Overview } from './pages/overview/index.tsx';
import { Secrets } from './pages/secrets.tsx';
import { Service } from './pages/service/index.tsx';
import { Stack } from './pages/stack/index.tsx';
import { Volumes } from './pages/volumes/index.tsx';

const Databases = lazy(async () => ({ default: (await import('./pages/databases/index.tsx')).Databases }));
const Settings = lazy(async () => ({ default: (await import('./pages/settings/index.tsx')).Settings }));
const Users = lazy(async () => ({ default: (await import('./pages/users/index.tsx')).Users }));
const Account = lazy(async () => ({ default: (await import('./pages/users/account.tsx')).Account }));

export interface PageRoute {
  /** A pattern of wouter; the page reads its parts with `useParams`. */
  path: string;
  page: ComponentType;
  label?: string;
  /** The navigation leaves the page out for a user who may not run this operation. */
  needs?: OperationName;
}

export const routes: readonly PageRoute[] = [
  { path: '/', page: Overview, label: 'Overview' },
  { path: '/stacks/:stack/:tab?', page: Stack },
  { path: '/services/:name/:tab?', page: Service },
  { path: '/deploy', page: Deploy, label: 'Deploy', needs: 'deployStack' },
  { path: '/databases/:name?', page: Databases, label: 'Databases' },
  { path: '/volumes', page: Volumes, label: 'Volumes', needs: 'listVolumes' },
  { path: '/jobs/:job?/:run?', page: Jobs, label: 'Jobs' },
  { path: '/nodes/:id?', page: Nodes, label: 'Nodes' },
  { path: '/nodes/:id/logs', page: lazy(async () => ({ default: (await import('./pages/logs/index.tsx')).NodeLogs })) },
  { path: '/secrets/:first?/:second?', page: Secrets, label: 'Secrets', needs: 'listSecrets' },
  { path: '/events', page: EventsPage },
  { path: '/checks/:tab?', page: lazy(() => import('./pages/checks.tsx')) },
  { path: '/advice', page: lazy(async () => ({ default: (await import('./pages/advice.tsx')).Advice })) },
  { path: '/users', page: Users, label: 'Users', needs: 'listUsers' },
  { path: '/audit', page: Audit, label: 'Audit', needs: 'listAudit' },
  { path: '/settings/:tab?', page: Settings, label: 'Settings' },
  { path: '/account', page: Account, label: 'Account' },
];
