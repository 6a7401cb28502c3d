// The settings of the cluster, one tab for each subject.
import type { ComponentType } from 'react';
import { Redirect, useParams } from 'wouter';
import { Page, Tabs } from '#dashboard/ui/layout.tsx';
import { Alerts } from './alerts.tsx';
import { BackupTargets } from './backups.tsx';
import { Domains } from './domains.tsx';
import { Defaults } from './defaults.tsx';
import { LogForwarding } from './logs.tsx';
import { Maintenance } from './maintenance.tsx';
import { Registries } from './registries.tsx';

const tabs: readonly { id: string; label: string; content: ComponentType }[] = [
  { id: 'backups', label: 'Backups', content: BackupTargets },
  { id: 'domains', label: 'Domains', content: Domains },
  { id: 'variables', label: 'Variables', content: Defaults },
  { id: 'registries', label: 'Registries', content: Registries },
  { id: 'alerts', label: 'Alerts', content: Alerts },
  { id: 'logs', label: 'Logs', content: LogForwarding },
  { id: 'maintenance', label: 'Maintenance', content: Maintenance },
];

export function Settings() {
  const { tab } = useParams();
  const Content = tabs.find(({ id }) => id === tab)?.content;
  if (!Content) return <Redirect to="/settings/backups" replace />;
  return (
    <Page title="Settings">
      <Tabs tabs={tabs.map(({ id, label }) => ({ label, href: `/settings/${id}` }))} />
      <Content />
    </Page>
  );
}
