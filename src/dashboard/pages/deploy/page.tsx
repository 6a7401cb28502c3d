// What the ways to deploy a stack share.
import type { ReactNode } from 'react';
import { Page, Tabs } from '#dashboard/ui/layout.tsx';

const sources = {
  repository: [
    'From a repository',
    'Deploy each commit. It needs a compose file, a Dockerfile, a static site, or a project in Node.js or Python.',
  ],
  file: ['From a file', 'Deploy a compose file as a stack, or apply manifests. You see the difference first.'],
  image: ['From an image', 'Run an image of a registry.'],
  directory: ['From a directory', 'Send the files of an app that has no compose file. The cluster builds it.'],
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
