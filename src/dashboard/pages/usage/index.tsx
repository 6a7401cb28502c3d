// Loads the charts when a page shows them.
import { lazy, Suspense } from 'react';
import { Loading } from '#dashboard/ui/layout.tsx';
import type { UsageProps } from './history.tsx';

const Loaded = lazy(async () => ({ default: (await import('./history.tsx')).UsageHistory }));

export function UsageHistory(props: UsageProps) {
  return (
    <Suspense fallback={<Loading />}>
      <Loaded {...props} />
    </Suspense>
  );
}
