// What the three ways to deploy a stack share.
import type { ReactNode } from 'react';
import { Page, Tabs } from '#dashboard/ui/layout.tsx';

const sources = {
  file: ['From a file', 'Deploy a compose file as a stack, or apply manifests. You see the difference first.'],
  repository: ['From a repository', 'Deploy the compose file of a git repository, and then each new commit.'],
  catalog: ['From a catalog', 'Install an app from a template.'],
} as const;

export function DeployPage({
  from,
  actions,
  children,
}: {
  from: keyof typeof sources;
  actions: ReactNode;
  children: ReactNode;
}) {
  return (
    <Page title="Deploy" summary={sources[from][1]} actions={actions}>
      <Tabs
        tabs={Object.entries(sources).map(([id, [label]]) => ({
          label,
          href: `/deploy?from=${id}`,
          isCurrent: id === from,
        }))}
      />
      {children}
    </Page>
  );
}
